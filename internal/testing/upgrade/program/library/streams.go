package main

import (
	"context"
	"errors"
	"strings"

	"github.com/mwqueue/mw"
)

var (
	// story is also in python/tests/released_story.py and typescript/test/programs/released_story.ts.
	story = mw.Define[struct{}, string]("go-story", mw.Durable())

	chatter = mw.Define[int, int]("go-chatter")
	element = mw.Define[string, string]("go-element")
)

func submitEmitters(ctx context.Context) error {
	_, storyErr := story.Submit(ctx, client, struct{}{}, mw.Key("go-story"))
	_, chatterErr := chatter.Submit(ctx, client, 300, mw.Key("chatter"))
	_, arrayErr := element.SubmitArray(ctx, client, []string{"only"}, mw.Key("array"))
	return errors.Join(storyErr, chatterErr, arrayErr)
}

func handleEmitters(mux *mw.Mux) {
	story.Handle(mux, tellStory)
	chatter.Handle(mux, chat)
	element.Handle(mux, func(ctx context.Context, word string) (string, error) {
		mw.Emit(ctx, map[string]string{"word": word})
		return word, nil
	})
}

// chat emits numbers from 1000, and then a value that is too large, and a last value.
func chat(ctx context.Context, count int) (int, error) {
	for n := range count {
		mw.Emit(ctx, 1000+n)
	}
	mw.Emit(ctx, strings.Repeat("x", 70_000))
	mw.Emit(ctx, "last")
	return count, nil
}

// tellStory emits values inside and between steps, both before and after a suspension.
func tellStory(ctx context.Context, _ struct{}) (string, error) {
	chapter := func(text string) error {
		_, err := mw.Step(ctx, "chapter", func(ctx context.Context) (string, error) {
			mw.Emit(ctx, text)
			return text, nil
		})
		return err
	}
	mw.Emit(ctx, "title")
	if err := chapter("first"); err != nil {
		return "", err
	}
	mw.Emit(ctx, "pause")
	reader, err := mw.Receive[string](ctx, "approval", mw.Forever)
	if err != nil {
		return "", err
	}
	mw.Emit(ctx, reader)
	return "told", chapter("second")
}
