/** Stands for the application's own providers in docs/nestjs.md. The other files of this directory are that page's code. */
import { Injectable, Module } from "@nestjs/common";

@Injectable()
export class Database {
  readonly statements: [sql: string, values: unknown[]][] = [];

  async query(sql: string, values: unknown[] = []): Promise<void> {
    this.statements.push([sql, values]);
  }

  transaction(work: (transaction: Database) => Promise<void>): Promise<void> {
    return work(this);
  }
}

@Injectable()
export class Mailer {
  async send(_to: string, _signal: AbortSignal): Promise<void> {}
}

@Module({ providers: [Database, Mailer], exports: [Database, Mailer] })
export class ServicesModule {}
