/** A program that TypeScript compiles to CommonJS. */
import { connect, type Lock, StileError } from "stile-lock";
import { StaleTokenError } from "stile-lock/fence";
import { type RealServer, startRealServer, startTestServer } from "stile-lock/testing";

export async function take(): Promise<Lock> {
	return await connect((await startTestServer()).address).acquire("door");
}

export const cluster = (): Promise<RealServer> => startRealServer({ nodes: 3 });

export const isOurs = (error: unknown): boolean => error instanceof StileError || error instanceof StaleTokenError;
