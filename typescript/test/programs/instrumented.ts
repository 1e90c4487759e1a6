// A task whose spans are printed only by a flush. The exporter never confirms them, like an unreachable collector.
import { BatchSpanProcessor, NodeTracerProvider, type SpanExporter } from "@opentelemetry/sdk-trace-node";
import { defineTask } from "mwqueue";
import { instrument } from "mwqueue/opentelemetry";

const hour = 3_600_000;
const exporter: SpanExporter = {
  export: (spans) => spans.forEach(({ name }) => console.log(`exported ${name}`)),
  shutdown: () => Promise.resolve(),
};
const processor = new BatchSpanProcessor(exporter, { scheduledDelayMillis: hour, exportTimeoutMillis: hour });

instrument();
new NodeTracerProvider({ spanProcessors: [processor] }).register();

export const observed = defineTask("observed", {}, () => undefined);
