// app.ts
import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { RaftsmanModule } from "raftsman/nestjs";
import { type Database, ServicesModule } from "./database.js";
import { HealthController } from "./health.js";
import { MailJobs } from "./mail.js";
import { Users } from "./users.js";

const outbox = (db: Database, row: string) => db.query("INSERT INTO raftsman_outbox (job) VALUES ($1)", [row]);

@Module({
  imports: [RaftsmanModule.forRoot({ outbox, groups: { mail: { concurrency: 8 } } }), ServicesModule],
  providers: [MailJobs, Users],
  controllers: [HealthController],
})
export class AppModule {}

export async function bootstrap(port: number, host: string) {
  const app = await NestFactory.create(AppModule);
  await app.enableShutdownHooks().listen(port, host);
  return app;
}
