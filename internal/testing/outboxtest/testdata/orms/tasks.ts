import { declareTask } from "mwqueue";

export const greet = declareTask<{ name: string }>("greet");
