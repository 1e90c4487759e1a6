"""The tasks of the chat agent in docs/tutorials/chat-agent.md."""

import json
import os
from typing import Any

from openai import AsyncOpenAI, pydantic_function_tool
from pydantic import BaseModel

import mwqueue as mw

Message = dict[str, Any]


class Refund(BaseModel):
    """Refund an order."""

    order: int


MAX_ANSWER_TOKENS = 500
TOOLS = [pydantic_function_tool(Refund, name="refund")]

# mw does the retrying, so that every request counts toward the quota.
client = AsyncOpenAI(base_url=os.environ["OPENAI_BASE_URL"], max_retries=0)


@mw.task(retries=5, backoff="1s..1m", timeout="5m")
async def call_model(messages: list[Message]) -> Message:
    async with client.chat.completions.stream(
        model=os.environ["MODEL"], messages=messages, tools=TOOLS, max_completion_tokens=MAX_ANSWER_TOKENS
    ) as stream:
        async for event in stream:
            if event.type == "content.delta":
                mw.emit(event.delta)
    reply = stream.current_completion_snapshot.choices[0].message
    return reply.model_dump(include={"role", "content", "tool_calls"}, exclude_none=True)


@mw.task(durable=True)
def answer(tenant: str, history: list[Message], question: str) -> list[Message]:
    messages = [{"role": "user", "content": question}]
    while True:
        prompt = history + messages
        tokens = len(json.dumps([prompt, TOOLS])) // 4 + MAX_ANSWER_TOKENS
        need = {"tokens": tokens, f"tenant:{tenant}": 1}
        call = call_model.options(call_name=f"reply-{len(messages)}", need=need).submit(prompt)
        show(messages=messages, call=call.id)
        reply = call.result()
        messages.append(reply)
        if not reply.get("tool_calls"):
            show(messages=messages)
            return messages
        for tool in reply["tool_calls"]:
            show(messages=messages, approval=tool)
            messages.append({"role": "tool", "tool_call_id": tool["id"], "content": run_if_approved(tool)})


def run_if_approved(tool: Message) -> str:
    try:
        if not mw.receive(f"approval-{tool['id']}", timeout="1h", returns=bool):
            return "The user rejected the refund."
    except mw.ReceiveTimeout:
        return "Nobody approved the refund."
    return mw.step(f"refund-{tool['id']}", refund, json.loads(tool["function"]["arguments"])["order"])


def refund(order: int) -> str:
    with open("ledger", "a") as ledger:
        print("refunded", order, file=ledger)
    return f"Order {order} was refunded."


def show(**view: object) -> None:
    mw.publish_state(view)
    mw.emit(view)
