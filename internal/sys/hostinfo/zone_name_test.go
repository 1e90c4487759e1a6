package hostinfo

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

var winterNight = time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)

// zoneFile returns a TZif file that consists of a POSIX rule.
func zoneFile(rule string) string {
	return strings.Repeat("TZif2"+strings.Repeat("\x00", 34)+"\x01\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00?\x00", 2) + "\n" + rule + "\n"
}

func TestName(t *testing.T) {
	const berlin, london = "CET-1CEST,M3.5.0,M10.5.0/3", "GMT0BST,M3.5.0/1,M10.5.0"
	for _, tt := range []struct{ tz, localtime, timezone, want string }{
		{tz: "Asia/Tokyo", want: "Asia/Tokyo"},
		{tz: ":Asia/Tokyo", want: "Asia/Tokyo"},
		{tz: ":ROOT/usr/share/zoneinfo/Asia/Tokyo", timezone: "Etc/UTC", want: "Asia/Tokyo"},
		{tz: "JST-9", timezone: "Etc/UTC", want: "Etc/GMT-9"},
		{tz: "<-03>3", want: "Etc/GMT+3"},
		{tz: "UTC+2", want: "Etc/GMT+2"},
		{tz: "UTC0", localtime: berlin, want: "UTC"},
		{tz: "", localtime: berlin, timezone: "Europe/Berlin", want: "UTC"},
		{tz: "IST-5:30", want: "(UTC+05:30) has no name"},
		{tz: berlin, want: "has no name"},
		{tz: "Asia/Tokio", want: "is not a time zone"},
		{tz: "ROOT/missing", want: "no such file"},
		{tz: "unset", want: "UTC"},
		{tz: "unset", localtime: "JST-9", timezone: "Etc/UTC", want: "Asia/Tokyo"},
		{tz: "unset", localtime: "KST-9", timezone: "Etc/UTC", want: "Etc/GMT-9"},
		{tz: "unset", localtime: berlin, timezone: "Europe/Berlin", want: "Europe/Berlin"},
		{tz: "unset", localtime: london, timezone: "Etc/UTC", want: "has no name"}, // equals UTC only in winter
	} {
		root := t.TempDir()
		files := map[string]string{
			"usr/share/zoneinfo/Asia/Tokyo": zoneFile("JST-9"),
			"usr/share/zoneinfo/zone.tab":   "# code coordinates name\nJP\t+353916+1394441\tAsia/Tokyo\n",
			"etc/timezone":                  tt.timezone + "\n",
		}
		if tt.localtime != "" {
			files["etc/localtime"] = zoneFile(tt.localtime)
		}
		for name, data := range files {
			name = filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(data), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		m := machine{root: root}
		if tt.tz != "unset" {
			m.tz, m.hasTZ = strings.Replace(tt.tz, "ROOT", root, 1), true
		}
		got, err := m.name(winterNight)
		if err == nil && got != tt.want || err != nil && !(strings.Contains(tt.want, " ") && strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}

func TestRuleHasDaylightSavingTime(t *testing.T) {
	zone, ok := parseRule("CET-1CEST,M3.5.0,M10.5.0/3")
	if !ok {
		t.Fatal("the rule was rejected")
	}
	if got := winterNight.In(zone).Format("15 ") + winterNight.AddDate(0, 6, 0).In(zone).Format("15"); got != "04 05" {
		t.Errorf("03:00 UTC in January and July = %s, want 04 05", got)
	}
}

func TestNameOfFixedZone(t *testing.T) {
	for _, label := range []string{"", "JST", "UTC", "Europe/Berlin"} {
		if got, err := ZoneName(time.FixedZone(label, 9*3600), winterNight); got != "Etc/GMT-9" {
			t.Errorf("label %q: got %q, %v, want Etc/GMT-9", label, got, err)
		}
	}
}

func FuzzParseRule(f *testing.F) {
	f.Add("CET-1CEST,M3.5.0,M10.5.0/3")
	f.Fuzz(func(t *testing.T, rule string) {
		if zone, ok := parseRule(rule); ok {
			if name, err := ZoneName(zone, winterNight); err == nil && !agrees(name, zone, winterNight) {
				t.Errorf("%q was named %s", rule, name)
			}
		}
	})
}
