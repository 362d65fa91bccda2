// mail.ts
import { Injectable } from "@nestjs/common";
import { defineJob, type JobContext, type RunFailure } from "raftsman";
import { Handle, HandleFailure, Schedule } from "raftsman/nestjs";
import { Database, Mailer } from "./database.js";

type Mail = { to: string };
export const welcome = defineJob<Mail>("welcome", { nodeGroup: "mail", retries: 2, backoff: "10s", failureHandler: "welcome.failed" });
export const purge = defineJob("purge", { nodeGroup: "mail" });

@Injectable()
export class MailJobs {
  constructor(
    private readonly mailer: Mailer,
    private readonly db: Database,
  ) {}

  @Handle(welcome)
  async send(job: JobContext<Mail>) {
    await this.mailer.send(job.payload.to, job.signal);
  }

  @HandleFailure(welcome)
  async giveUp(job: JobContext<Mail>, failure: RunFailure) {
    await this.db.query("UPDATE users SET mail_error = $1 WHERE email = $2", [failure.message, job.payload.to]);
  }

  @Schedule("nightly-purge", purge, undefined, { cron: "0 3 * * *" })
  @Handle(purge)
  async purge() {
    await this.db.query("DELETE FROM users WHERE mail_error IS NOT NULL");
  }
}
