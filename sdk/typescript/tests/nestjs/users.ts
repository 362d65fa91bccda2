// users.ts
import { Injectable } from "@nestjs/common";
import { JobClient } from "raftsman";
import { Database } from "./database.js";
import { welcome } from "./mail.js";

@Injectable()
export class Users {
  constructor(
    private readonly client: JobClient,
    private readonly db: Database,
  ) {}

  async signUp(to: string) {
    await this.db.transaction(async (transaction) => {
      await transaction.query("INSERT INTO users (email) VALUES ($1)", [to]);
      await this.client.submit(welcome, { to }, { transaction });
    });
  }
}
