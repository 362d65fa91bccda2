# SPRING_DATASOURCE_URL names the database, and the RAFTSMAN_* variables name the cluster.
# Without a profile, one process serves HTTP and runs jobs.
raftsman.client.outbox: true
raftsman.tasktracker:
  node-group: spring-shop
  concurrency: 4
  copy-logs: true
  schedule-set: spring-shop
spring.sql.init.mode: always
---
spring.config.activate.on-profile: web
raftsman.tasktracker.enabled: false
---
spring.config.activate.on-profile: worker
spring.main.web-application-type: none
spring.sql.init.mode: never
