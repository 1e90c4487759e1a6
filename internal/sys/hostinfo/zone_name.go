package hostinfo

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// This file determines this machine's time zone as the C library does, and finds a name for
// a zone that means the same on other machines.
//
// Go's time package silently uses UTC if TZ holds a POSIX rule such as JST-9, and it has no name
// for a zone that it read from a file.

// A machine holds the settings that determine the local time zone.
type machine struct {
	tz    string // the variable TZ
	hasTZ bool
	root  string // the directory that contains etc and usr
}

func thisMachine() machine {
	tz, hasTZ := os.LookupEnv("TZ")
	return machine{tz, hasTZ, "/"}
}

// LoadZone returns the local time zone. It fails if TZ is invalid.
func LoadZone() (*time.Location, error) {
	zone, _, err := thisMachine().load()
	return zone, err
}

// SetLocalZone corrects time.Local if TZ holds a POSIX rule. Call it before starting any goroutine.
func SetLocalZone() {
	if strings.ContainsAny(os.Getenv("TZ"), "0123456789") {
		if zone, err := LoadZone(); err == nil {
			time.Local = zone
		}
	}
}

// LocalZoneName returns an IANA name whose clock agrees with the local clock.
func LocalZoneName(now time.Time) (string, error) { return thisMachine().name(now) }

// load returns the zone, and the file that holds it unless TZ is a name or a rule.
func (m machine) load() (zone *time.Location, file string, err error) {
	tz := strings.TrimPrefix(m.tz, ":")
	if m.hasTZ && !filepath.IsAbs(tz) {
		if zone, err := time.LoadLocation(tz); err == nil && tz != "Local" {
			return zone, "", nil
		}
		if zone, ok := parseRule(tz); ok {
			return zone, "", nil
		}
		return nil, "", fmt.Errorf("TZ=%.60q is not a time zone", m.tz)
	}
	file = cmp.Or(tz, filepath.Join(m.root, "etc/localtime"))
	data, err := os.ReadFile(file)
	if !m.hasTZ && os.IsNotExist(err) {
		return time.UTC, "", nil
	}
	if err == nil {
		zone, err = time.LoadLocationFromTZData(file, data)
	}
	if err != nil {
		return nil, "", fmt.Errorf("read the time zone from %s: %w", file, err)
	}
	return zone, file, nil
}

// parseRule parses a POSIX rule, such as CET-1CEST,M3.5.0,M10.5.0/3. The time package evaluates
// such rules only in the footer of a TZif file (RFC 8536), so parseRule builds one.
func parseRule(rule string) (*time.Location, bool) {
	const unparsed = "?" // the abbreviation that applies if the footer is invalid
	block := append([]byte("TZif2"), make([]byte, 15+4*4)...)
	block = binary.BigEndian.AppendUint32(block, 1) // one local time type
	block = binary.BigEndian.AppendUint32(block, uint32(len(unparsed)+1))
	block = append(block, "\x00\x00\x00\x00\x00\x00"+unparsed+"\x00"...)
	zone, err := time.LoadLocationFromTZData(rule, append(bytes.Repeat(block, 2), "\n"+rule+"\n"...))
	if err != nil {
		return nil, false
	}
	abbreviation, _ := time.Unix(0, 0).In(zone).Zone()
	return zone, abbreviation != unparsed
}

func (m machine) name(now time.Time) (string, error) {
	zone, file, err := m.load()
	if err != nil {
		return "", err
	}
	if file != "" {
		real, _ := filepath.EvalSymlinks(file)
		_, linked, _ := strings.Cut(real, "/zoneinfo/")
		configured, _ := os.ReadFile(filepath.Join(m.root, "etc/timezone"))
		for _, name := range []string{strings.TrimPrefix(linked, "posix/"), strings.TrimSpace(string(configured))} {
			if agrees(name, zone, now) {
				return name, nil
			}
		}
		if name := m.originalOf(file); agrees(name, zone, now) {
			return name, nil
		}
	}
	return ZoneName(zone, now)
}

// originalOf returns the name of the installed zone of which file is a copy, or "".
func (m machine) originalOf(file string) string {
	dir := filepath.Join(m.root, "usr/share/zoneinfo")
	want, _ := os.ReadFile(file)
	table, _ := os.ReadFile(filepath.Join(dir, "zone.tab"))
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) >= 3 && line[0] != '#' {
			if data, err := os.ReadFile(filepath.Join(dir, fields[2])); err == nil && bytes.Equal(data, want) {
				return fields[2]
			}
		}
	}
	return ""
}

// ZoneName returns an IANA name whose clock agrees with zone. The name of a [time.FixedZone] is only
// a label, so ZoneName may return another name, such as Etc/GMT-9.
func ZoneName(zone *time.Location, now time.Time) (string, error) {
	_, offset := now.In(zone).Zone()
	for _, name := range []string{zone.String(), "UTC", fmt.Sprintf("Etc/GMT%+d", -offset/3600)} {
		if agrees(name, zone, now) {
			return name, nil
		}
	}
	return "", fmt.Errorf("the time zone %.60q (UTC%s) has no name that other machines can look up", zone, now.In(zone).Format("-07:00"))
}

// agrees reports whether the named zone has the same UTC offset as zone on every day of the next
// year.
func agrees(name string, zone *time.Location, now time.Time) bool {
	named, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" || name == "localtime" {
		return false
	}
	for day := range 367 {
		at := now.Add(time.Duration(day) * 24 * time.Hour)
		_, got := at.In(named).Zone()
		if _, want := at.In(zone).Zone(); got != want {
			return false
		}
	}
	return true
}
