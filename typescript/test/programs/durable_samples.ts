// The durable samples, in a worker that kills itself between steps: before a request, if it has made one already.
import { service } from "../../examples/durable/services.js";

export * from "../../examples/durable/approval.js";
export * from "../../examples/durable/child_saga.js";
export * from "../../examples/durable/cleanup.js";
export * from "../../examples/durable/either_message.js";
export * from "../../examples/durable/entity.js";
export * from "../../examples/durable/fan_out.js";
export * from "../../examples/durable/parallel_steps.js";
export * from "../../examples/durable/saga.js";
export * from "../../examples/durable/subscription.js";

const call = service.call.bind(service);
let hasCalled = false;

service.call = async (request, key) => {
  if (request === "ship anvil") throw new Error("the service is down");
  const isParallel = request.startsWith("book");
  if (hasCalled && !isParallel) process.kill(process.pid, "SIGKILL");
  hasCalled = true;
  await call(request, key);
};
