# An overlay for compose.yaml that enables TLS on both ports, and API tokens. docs/operations/containers.md shows how to create the files
# in tls/.
x-jobtracker: &jobtracker
  environment:
    RAFTSMAN_LISTEN__INSECURE: "false"
    RAFTSMAN_TLS__CLIENT_MODE: require
    RAFTSMAN_TLS__PEER_MODE: require
    RAFTSMAN_TLS__CA_FILE: /etc/raftsman/tls/ca.pem
    RAFTSMAN_TLS__CERT_FILE: /etc/raftsman/tls/n1.pem
    RAFTSMAN_TLS__KEY_FILE: /etc/raftsman/tls/n1-key.pem
    RAFTSMAN_AUTH__MODE: token
    # Commands that run inside the container authenticate with the node's own admin secret.
    RAFTSMAN_CA_FILE: /etc/raftsman/tls/ca.pem
    RAFTSMAN_TOKEN_FILE: /var/lib/raftsman/admin-token
  volumes: ["./tls:/etc/raftsman/tls:ro"]

services:
  n1: *jobtracker
  n2: *jobtracker
  n3: *jobtracker

  # Disables automatic initialization. `cluster init` prints the first admin token, so it must be run manually.
  init: {profiles: [by-hand]}

  tasktracker:
    environment:
      RAFTSMAN_CA_FILE: /etc/raftsman/tls/ca.pem
      RAFTSMAN_TOKEN: ${RAFTSMAN_TASKTRACKER_TOKEN:-}
    volumes: ["./tls/ca.pem:/etc/raftsman/tls/ca.pem:ro"]
    depends_on: !override
      n1: {condition: service_healthy}
