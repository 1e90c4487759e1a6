// Performs the rows of the conformance tests' axis of faults. Each line of stdin is a call, and gets a line on stdout.
import { createInterface } from "node:readline";
import { ApiError, Client, declareTask, type SubmitOptions, UnavailableError } from "mwqueue";

interface Call {
  row: string;
  id: string;
  url: string;
  token: string;
  retry_for: number;
}

const work = declareTask<string>("function", { queue: "active" });
const variants: Record<string, SubmitOptions> = {
  plain: {},
  keyed: { key: "key" },
  "key-for": { key: "key", keyFor: "1h" },
  unique: { unique: "key" },
  debounced: { unique: "key", debounce: "1ms" },
};

function perform(client: Client, { row, id }: Call): Promise<unknown> {
  const [operation, kind, ...variant] = row.split("-");
  const options = variants[variant.join("-")];
  switch (operation) {
    case "submit":
      return kind === "many" ? client.submitMany(work, ["succeed", "succeed"], options) : client.submit(work, "succeed", options);
    case "cancel":
    case "release":
    case "resume":
      return client.task(id)[operation]();
    case "send":
      return client.task(id).send("topic", 1, { key: kind });
  }
  switch (row) {
    case "limit-set":
      return client.setLimit("db", 3);
    case "cron-add":
      return client.schedules.put("yearly", work, "succeed", { cron: "0 0 1 6 *" });
    case "cron-pause":
      return client.schedules.pause("yearly");
    case "cron-resume":
      return client.schedules.resume("yearly");
    case "cron-rm":
      return client.schedules.delete("yearly");
  }
  throw new Error(`unknown row ${row}`);
}

async function serve(call: Call): Promise<{ code?: string; detail?: string }> {
  try {
    const answer = await perform(new Client({ url: call.url, token: call.token, retryFor: `${call.retry_for}s` }), call);
    return answer === false ? { code: "finished" } : {};
  } catch (error) {
    if (error instanceof UnavailableError) return { code: "unknown_outcome", detail: error.message };
    if (error instanceof ApiError) return { code: error.code, detail: error.message };
    throw error;
  }
}

createInterface(process.stdin).on("line", (line) => {
  void serve(JSON.parse(line) as Call).then((problem) => console.log(JSON.stringify(problem)));
});
