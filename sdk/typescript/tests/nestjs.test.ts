/** Runs with the latest NestJS. jest.test.ts runs it again with NestJS 10 and Jest, so it uses nothing of `node:test` but `it`. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createServer } from "node:net";
import { it } from "node:test";
import { Global, Inject, Injectable, Module, Scope } from "@nestjs/common";
import { NestFactory, REQUEST } from "@nestjs/core";
import { HealthCheckService, TerminusModule } from "@nestjs/terminus";
import { Test } from "@nestjs/testing";
import { defineJob, JobClient, type JobContext } from "raftsman";
import { Handle, HandleFallback, RaftsmanHealthIndicator, RaftsmanModule, RaftsmanWorkers, Schedule } from "raftsman/nestjs";
import { RecordingTransport } from "raftsman/testing";
import { bootstrap } from "./nestjs/app.js";
import { Database, Mailer, ServicesModule } from "./nestjs/database.js";
import { welcome } from "./nestjs/mail.js";
import { testUndeliverableMail } from "./nestjs/spec.js";
import { Users } from "./nestjs/users.js";
import { listen, until } from "./support.js";

const task = defineJob<string, string>("task");

@Injectable()
class Tasks {
  @Handle(task)
  run(job: JobContext<string>) {
    return job.payload;
  }
}

it("the guide's test runs a job and its failure handler without a cluster", testUndeliverableMail);

it("the guide's application runs an outbox row and a failure handler, and registers its schedule", async () => {
  const app = await bootstrap(0, "127.0.0.1");
  try {
    await until(async () => (await fetch(`${await app.getUrl()}/readyz`)).ok);
    const [client, { statements }] = [app.get(JobClient), app.get(Database)];
    const sent: string[] = [];
    app.get(Mailer).send = async (to) => void (to === "nobody" ? assert.fail("no such mailbox") : sent.push(to));
    await app.get(Users).signUp("ann");
    const row = { method: "POST", headers: { "content-type": "application/json" }, body: String(statements[1]?.[1][0]) };
    assert.ok((await fetch(`http://${process.env.RAFTSMAN_ADDR}/v1/jobs`, row)).ok);
    await until(() => sent.includes("ann"));

    await client.submit(welcome, { to: "nobody" }, { retries: 0 });
    const update = () => statements.find(([, [, to]]) => to === "nobody");
    await until(update);
    assert.match(String(update()?.[1][0]), /^AssertionError.*no such mailbox$/);
    await until(() => client.task("nightly-purge", { nodeGroup: "mail" }).catch(() => false));
  } finally {
    await app.close();
  }
});

it("the outbox can come from other providers, and a recorded job shows its transaction", async () => {
  const transport = new RecordingTransport();
  const raftsman = RaftsmanModule.forRootAsync({
    imports: [ServicesModule],
    inject: [Database],
    useFactory: (db: Database) => ({ outbox: (name: string, row) => db.query(name, [JSON.parse(row).kind]), client: { transport } }),
  });
  const app = await Test.createTestingModule({ imports: [raftsman], providers: [Tasks] }).compile();
  await app.get(JobClient).submit(task, "a", { transaction: "first" });
  assert.deepEqual([app.get(Database).statements, transport.jobs[0]?.transaction], [[["first", ["task"]]], "first"]);
  assert.equal((await transport.run(app.get(RaftsmanWorkers)))[0]?.result, "a");
});

it("an application listens while the cluster is down, and is live but not ready", async () => {
  const down = createServer((socket) => socket.destroy()).unref();
  const addresses = await listen(down);
  for (const terminus of [[], [TerminusModule]]) {
    const imports = [RaftsmanModule.forRoot({ addresses }), ...terminus];
    const app = (await Test.createTestingModule({ imports, providers: [Tasks] }).compile()).createNestApplication({ logger: false });
    await app.listen(0, "127.0.0.1");
    const indicator = app.get(RaftsmanHealthIndicator);
    const checks = [() => indicator.isLive("live"), () => indicator.isReady()];
    const error = await (terminus.length ? app.get(HealthCheckService).check(checks) : indicator.isReady()).catch((thrown) => thrown);
    const failed = { raftsman: { status: "down", message: "default: the worker has not connected yet" } };
    assert.equal(error.getStatus(), 503);
    if (terminus.length) assert.deepEqual([error.response.error, error.response.info], [failed, { live: { status: "up" } }]);
    else assert.deepEqual(error.response, failed);
    await Promise.all([...app.get(RaftsmanWorkers)].map((worker) => worker.close({ timeout: 0 })));
    await app.close();
  }
  down.close();
});

it("workers start after every bootstrap hook, wherever its module is, and a worker that cannot start fails the application", async () => {
  const create = (isHttp: boolean, options: object, hook: (name: string, workers: RaftsmanWorkers) => Promise<void>) => {
    const hooked = (name: string) => ({
      provide: name,
      inject: [RaftsmanWorkers],
      useFactory: (workers: RaftsmanWorkers) => ({ onApplicationBootstrap: () => hook(name, workers) }),
    });
    @Module({ providers: [hooked("deep")] })
    class Deep {}
    @Global()
    @Module({ imports: [Deep], providers: [hooked("global")] })
    class Shared {}
    @Module({ imports: [RaftsmanModule.forRoot({ nodeGroup: randomUUID(), ...options }), Shared], providers: [Tasks, hooked("root")] })
    class Root {
      @Inject(RaftsmanWorkers) workers!: RaftsmanWorkers;

      onApplicationBootstrap() {
        return hook("module", this.workers);
      }
    }
    const settings = { logger: false, abortOnError: false } as const;
    return isHttp ? NestFactory.create(Root, settings).then((app) => app.init()) : NestFactory.createApplicationContext(Root, settings);
  };
  for (const isHttp of [false, true]) {
    const kinds: string[] = [];
    const app = await create(isHttp, {}, async (name, workers) => {
      await new Promise(setImmediate);
      // A worker that has started rejects a new handler.
      workers.get().handle(defineJob(name), () => name);
      kinds.push(name);
    });
    const results = kinds.sort().map(async (kind) => (await app.get(JobClient).submit(defineJob(kind))).result());
    assert.deepEqual(await Promise.all(results), ["deep", "global", "module", "root"]);
    await app.close();

    const belowFile = { nodeGroup: "stored", groups: { stored: { resultsDir: `${process.execPath}/results` } } };
    await assert.rejects(
      create(isHttp, belowFile, async () => {}),
      /ENOTDIR/,
    );
  }
});

it("an application that is closed during a bootstrap hook starts no worker", async () => {
  const providers = [Tasks, { provide: "closing", useValue: { onApplicationBootstrap: (): Promise<void> => app.close() } }];
  const module = await Test.createTestingModule({ imports: [RaftsmanModule.forRoot({ nodeGroup: randomUUID() })], providers }).compile();
  const app = module.createNestApplication({ logger: false });
  await app.init();
  assert.equal(app.get(RaftsmanHealthIndicator).health.ready, false);
});

it("jobs finish before any provider is destroyed, wherever its module is", async () => {
  const events: string[] = [];
  const closing = (name: string) => ({ provide: name, useValue: { onModuleDestroy: () => events.push("destroyed") } });
  @Injectable()
  class Slow {
    @Handle(task)
    async run(job: JobContext<string>) {
      events.push("started");
      await until(() => job.draining);
      events.push("finished");
      return "done";
    }
  }
  @Module({ providers: [closing("deep")] })
  class Deep {}
  @Global()
  @Module({ imports: [Deep], providers: [closing("global"), { provide: "group", useValue: randomUUID() }], exports: ["group"] })
  class Config {}
  const raftsman = RaftsmanModule.forRootAsync({ imports: [Config], inject: ["group"], useFactory: async (nodeGroup) => ({ nodeGroup }) });
  const app = await Test.createTestingModule({ imports: [Config, raftsman], providers: [Slow, closing("root")] }).compile();
  await app.init();
  const { id } = await app.get(JobClient).submit(task, "");
  await until(() => events.length);
  await app.close();
  assert.deepEqual(events, ["started", "finished", "destroyed", "destroyed", "destroyed"]);
  assert.equal(await new JobClient().job(id, task).result(), "done");
  await assert.rejects(app.get(JobClient).submit(task, ""), { reason: "CLIENT_CLOSED" });
});

it("finds inherited, aliased, scoped and fallback handlers, and starts no worker with a recording transport", async () => {
  @Injectable()
  class Inherited extends Tasks {}
  @Injectable({ scope: Scope.REQUEST })
  class Scoped {
    @Inject(REQUEST) request?: JobContext;

    @HandleFallback({ nodeGroup: "other" })
    run(job: JobContext<string>) {
      return `${this.request?.kind} ${job.payload}`;
    }
  }
  const transport = new RecordingTransport();
  const providers = [Inherited, { provide: "alias", useExisting: Inherited }, Scoped];
  const app = await Test.createTestingModule({ imports: [RaftsmanModule.forRoot({ client: { transport } })], providers }).compile();
  await app.init();
  await app.get(JobClient).submit(task, "a");
  for (const kind of ["x", "y"]) await app.get(JobClient).submit(defineJob<string>(kind, { nodeGroup: "other" }), "b");
  const runs = await transport.run(app.get(RaftsmanWorkers));
  assert.deepEqual(
    runs.map(({ result }) => result),
    ["a", "x b", "y b"],
  );
  assert.deepEqual(app.get(RaftsmanHealthIndicator).health, { live: true, ready: true, reason: "" });
  await app.close();
});

it("rejects mistakes at startup", async () => {
  const start = async (options: object, ...providers: (new () => object)[]) =>
    (await Test.createTestingModule({ imports: [RaftsmanModule.forRoot(options)], providers }).compile()).init();
  class Twice extends Tasks {}
  class Unhandled {
    @Schedule("hourly", task, "", { every: "1h" })
    run() {}

    // @ts-expect-error The payload is a string.
    @Handle(defineJob<string>("typed", { nodeGroup: "other" }))
    wrong(_job: JobContext<number>) {}
  }
  await assert.rejects(start({ concurrency: 4 }), /concurrency/);
  await assert.rejects(start({ worker: { resultsDir: "results" } }), /set it in groups/);
  await assert.rejects(start({}, Tasks, Twice), /already has a handler/);
  await assert.rejects(start({}, Unhandled), /"default" has none/);
});
