import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { PrismaClient } from "./generated/client.js";
import { pool } from "./outbox.js";

export const users = pgTable("users", { name: text() });
export const db = drizzle(pool);
export const prisma = new PrismaClient({ adapter: new PrismaPg(pool) });
