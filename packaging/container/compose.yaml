# A trial cluster: three JobTrackers and a TaskTracker that runs shell scripts. They share one host, so the cluster does not survive the
# loss of that host. See docs/operations/containers.md.
name: raftsman

x-jobtracker: &jobtracker
  image: ${RAFTSMAN_IMAGE:-raftsman}
  restart: unless-stopped
  # Allows time to transfer leadership and finish the requests in flight.
  stop_grace_period: 60s
  environment: &settings
    RAFTSMAN_NODE__JOIN: n1:5871,n2:5871,n3:5871
    # No TLS or authentication. Only this host and the other containers can reach the ports, and they have full control.
    RAFTSMAN_LISTEN__INSECURE: "true"
  ulimits: {nofile: 65536}

services:
  n1:
    <<: *jobtracker
    hostname: n1
    environment: {<<: *settings, RAFTSMAN_NODE__ADVERTISE: "n1:5871", RAFTSMAN_NODE__ADVERTISE_CLIENT: "n1:5870"}
    ports: ["127.0.0.1:5870:5870"]
    volumes: ["n1:/var/lib/raftsman"]
  n2:
    <<: *jobtracker
    hostname: n2
    environment: {<<: *settings, RAFTSMAN_NODE__ADVERTISE: "n2:5871", RAFTSMAN_NODE__ADVERTISE_CLIENT: "n2:5870"}
    volumes: ["n2:/var/lib/raftsman"]
  n3:
    <<: *jobtracker
    hostname: n3
    environment: {<<: *settings, RAFTSMAN_NODE__ADVERTISE: "n3:5871", RAFTSMAN_NODE__ADVERTISE_CLIENT: "n3:5870"}
    volumes: ["n3:/var/lib/raftsman"]

  # Initializes the cluster. If it is already initialized, the command exits without changes.
  init:
    image: ${RAFTSMAN_IMAGE:-raftsman}
    command: ["cluster", "init", "--addr", "n1:5870", "--request-timeout", "60s"]
    restart: on-failure
    healthcheck: {disable: true}
    depends_on:
      n1: {condition: service_healthy}
      n2: {condition: service_healthy}
      n3: {condition: service_healthy}

  tasktracker:
    image: ${RAFTSMAN_IMAGE:-raftsman}
    command: ["tasktracker", "run", "--addr", "n1:5870,n2:5870,n3:5870", "-g", "default", "--runner", "shell", "--script-from-payload",
      "--data-dir", "/var/lib/raftsman"]
    restart: unless-stopped
    stop_grace_period: 40s
    healthcheck: {disable: true}
    volumes: ["tasktracker:/var/lib/raftsman"]
    depends_on:
      init: {condition: service_completed_successfully}

volumes:
  n1:
  n2:
  n3:
  tasktracker:
