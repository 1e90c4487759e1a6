// The worker of the TypeScript scenarios.
import { NodeTracerProvider } from "@opentelemetry/sdk-trace-node";
import { middleware, Worker } from "mwqueue";
import { instrument } from "mwqueue/opentelemetry";
import { tasks, tenant } from "./tasks.js";

new NodeTracerProvider().register();
instrument();
middleware((job, next) => tenant.run(job.labels.tenant, next));

void new Worker(Object.values(tasks), { concurrency: 2 }).run();
