// The TypeScript part of the trace in internal/testing/abilities: a web server that submits the Go task, and a worker.
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { propagation, ROOT_CONTEXT, SpanKind, trace } from "@opentelemetry/api";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { Client, declareTask, defineTask, Worker } from "mwqueue";
import { instrument } from "mwqueue/opentelemetry";

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(new OTLPTraceExporter())] }).register();
instrument();

const client = new Client();
const goTask = declareTask<void, unknown>("go", { retries: 1, backoff: "1ms" });

const child = defineTask("typescript", {}, (_: unknown, job) => {
  if (job.attempt === 1) throw new Error("try again");
  return { taskId: job.taskId, tenant: propagation.getActiveBaggage()?.getEntry("tenant")?.value };
});

const server = createServer((request, response) => {
  const caller = propagation.extract(ROOT_CONTEXT, request.headers);
  const name = `${request.method} ${request.url}`;
  // A rejection ends the process, which fails the test.
  void trace.getTracer("shop").startActiveSpan(name, { kind: SpanKind.SERVER }, caller, async (span) => {
    const task = await client.submit(goTask);
    response.end(JSON.stringify(await task.result()));
    span.end();
  });
});
server.listen(0, "127.0.0.1", () => {
  console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});

void new Worker([child]).run();
