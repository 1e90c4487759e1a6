import type { AddressInfo } from "node:net";
import express from "express";
import { Client, TaskError } from "mwqueue";
import { countPrimes, Search } from "./tasks.js";

const client = new Client();
const app = express().use(express.json());

app.post("/searches", async (request, response) => {
  const search = Search.safeParse(request.body);
  if (!search.success) return response.status(400).json(search.error.issues);
  const task = await client.submit(countPrimes, search.data, { key: request.get("Idempotency-Key") });
  response.status(202).json({ id: task.id });
});

// Responds with the result, or with the progress after five seconds.
// A real application must also check that the task belongs to the caller.
app.get("/searches/:id", async (request, response) => {
  const task = client.task(request.params.id);
  const signal = AbortSignal.timeout(5000);
  try {
    response.json(await task.result({ signal }));
  } catch (error) {
    if (error instanceof TaskError) response.status(500).json({ state: error.state });
    else if (signal.aborted) response.status(202).json({ progress: await task.progress() });
    else throw error;
  }
});

const server = app.listen(Number(process.env.PORT ?? 3000), "127.0.0.1", (error) => {
  if (error) throw error;
  console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});
