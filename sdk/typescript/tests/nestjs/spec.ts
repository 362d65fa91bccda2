// spec.ts
import assert from "node:assert/strict";
import { Test } from "@nestjs/testing";
import { RAFTSMAN_TRANSPORT, RaftsmanWorkers } from "raftsman/nestjs";
import { RecordingTransport } from "raftsman/testing";
import { AppModule } from "./app.js";
import { Mailer } from "./database.js";
import { Users } from "./users.js";

export async function testUndeliverableMail() {
  const transport = new RecordingTransport();
  const builder = Test.createTestingModule({ imports: [AppModule] });
  builder.overrideProvider(RAFTSMAN_TRANSPORT).useValue(transport);
  builder.overrideProvider(Mailer).useValue({ send: () => Promise.reject(new Error("the mailbox is full")) });
  const module = await builder.compile();

  await module.get(Users).signUp("ann@example.com");
  const [mail, handler] = await transport.run(module.get(RaftsmanWorkers));
  assert.deepEqual([mail?.attempt, handler?.kind, handler?.outcome], [3, "welcome.failed", "EXECUTE_SUCCESS"]);
}
