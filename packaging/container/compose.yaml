# Three JobTrackers on one machine, and a TaskTracker that runs shell scripts: to try the real thing. One machine is one machine, so
# what must survive its loss belongs on three. docs/operations/containers.md.
name: raftsman

x-jobtracker: &jobtracker
  image: ${RAFTSMAN_IMAGE:-raftsman}
  restart: unless-stopped
  # It hands the leadership over and answers what is under way.
  stop_grace_period: 60s
  environment: &settings
    RAFTSMAN_NODE__JOIN: n1:5871,n2:5871,n3:5871
    # Only the machine itself and the other containers reach it, and those own the cluster.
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

  # Makes a cluster of them, once: later it finds that there is one, and ends.
  init:
    image: ${RAFTSMAN_IMAGE:-raftsman}
    command: ["cluster", "init", "--addr", "n1:5870", "--patience", "60s"]
    restart: on-failure
    healthcheck: {disable: true}
    depends_on:
      n1: {condition: service_healthy}
      n2: {condition: service_healthy}
      n3: {condition: service_healthy}

  tasktracker:
    image: ${RAFTSMAN_IMAGE:-raftsman}
    command: ["tasktracker", "run", "--addr", "n1:5870,n2:5870,n3:5870", "-g", "default", "--runner", "shell", "--script-from-payload",
      "--kind", "sh", "--data-dir", "/var/lib/raftsman"]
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
