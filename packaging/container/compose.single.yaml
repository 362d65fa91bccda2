# One JobTracker, which creates its cluster at the first start. compose.yaml uses the same volume, so it can grow to three.
# See docs/operations/containers.md.
name: raftsman

services:
  n1:
    image: ${RAFTSMAN_IMAGE:-raftsman}
    hostname: n1
    restart: unless-stopped
    stop_grace_period: 60s
    environment:
      RAFTSMAN_NODE__SINGLE: "true"
      # No TLS or authentication. Only this host and the other containers can reach the ports, and they have full control.
      RAFTSMAN_LISTEN__INSECURE: "true"
    # After the loss of the volume, the new cluster drains no outbox until its claim is moved.
    healthcheck:
      test: ["CMD", "raftsman", "node", "check", "--outbox", "--request-timeout", "4s"]
    ports: ["127.0.0.1:5870:5870"]
    volumes: ["n1:/var/lib/raftsman"]

volumes:
  n1:
