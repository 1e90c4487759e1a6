package operators

import (
	"fmt"
	"strings"
)

// leader implements the AdminServer command "leader".
func leader(r *Report) object {
	return object{{"is_leader", r.isLeader()}, {"leader_id", r.Quorum.Leader}, {"leader_ip", r.Quorum.Host}}
}

// votingView implements the AdminServer command "voting_view".
func votingView(r *Report) object {
	members := object{}
	if r.Quorum == nil {
		return object{{"current_config", members}}
	}
	for _, line := range r.Quorum.Config {
		name, spec, _ := strings.Cut(strings.TrimPrefix(line, "server."), "=")
		if server, _, _ := strings.Cut(spec, ";"); !strings.HasSuffix(server, ":observer") {
			members = append(members, field{name, spec})
		}
	}
	return object{{"current_config", members}}
}

// observers implements the AdminServer command "observers". Only the leader has observers.
func observers(r *Report) object {
	synced := []object{}
	if r.isLeader() {
		for _, m := range r.Quorum.Members {
			if m.Observer && m.Active {
				synced = append(synced, object{{"sid", m.Number}})
			}
		}
	}
	return object{{"synced_observers", len(synced)}, {"observers", synced}}
}

// zabState implements the AdminServer command "zabstate".
func zabState(r *Report) object {
	if r.Quorum == nil {
		return object{{"voting", false}, {"zabstate", ""}}
	}
	return object{
		{"myid", r.Quorum.Number},
		{"is_leader", r.isLeader()},
		{"voting", r.Mode != "observer"},
		{"last_zxid", fmt.Sprintf("0x%x", r.Zxid)},
		{"zab_epoch", r.Zxid >> 32},
		{"zab_counter", uint32(r.Zxid)},
		{"zabstate", "broadcast"},
	}
}
