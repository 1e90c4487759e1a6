package host

import (
	"net"
	"os"

	"github.com/rs/zerolog"
)

// NotifyStarted reports to systemd that the process has accepted its settings; see sd_notify(3). A process calls it
// before it waits for other hosts, so that an outage of the cluster does not block a boot. Outside a unit with
// Type=notify, it does nothing.
func NotifyStarted(log zerolog.Logger) {
	const variable = "NOTIFY_SOCKET"
	path := os.Getenv(variable)
	if path == "" {
		return
	}
	os.Unsetenv(variable) // Podman would pass the socket to a task's container.
	conn, err := net.Dial("unixgram", path)
	if err == nil {
		defer conn.Close()
		_, err = conn.Write([]byte("READY=1"))
	}
	if err != nil {
		log.Warn().Err(err).Msg("cannot notify systemd of the start")
	}
}
