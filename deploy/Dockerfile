# An image with mw, CA certificates, bash and BusyBox. "make dist" builds the same image without Docker.
#   docker build -f deploy/Dockerfile -t mw:1 .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN make build

FROM debian:12-slim AS packages
RUN apt-get update && apt-get install -y --no-install-recommends bash-static busybox-static ca-certificates

FROM scratch
COPY --from=packages /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=packages /bin/bash-static /bin/bash
COPY --from=packages /bin/busybox /bin/busybox
RUN ["/bin/busybox", "mkdir", "-p", "/etc/mw", "/root", "/sbin", "/tmp", "/usr/bin", "/usr/sbin", "/var/lib/mw"]
RUN ["/bin/busybox", "--install", "-s"]
RUN chmod 1777 /tmp && \
    printf 'root:x:0:0:root:/root:/bin/sh\nmw:x:999:999:mw worker:/tmp:/bin/sh\n' > /etc/passwd && \
    printf 'root:x:0:\nmw:x:999:\n' > /etc/group
COPY --from=build /src/bin/mw /usr/bin/mw
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin MW_DATA=/var/lib/mw
VOLUME /var/lib/mw
ENTRYPOINT ["mw"]
