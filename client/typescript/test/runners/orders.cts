/** A CommonJS package of a monorepo. It takes objects from the ES module monorepo.mts, and gives it objects of its own. */
import { type Client, connect, type Lock, type LockSet, NotGrantedError } from "stile-lock";
import { StaleTokenError } from "stile-lock/fence";
import { type RealServer, startRealServer, startTestServer, type TestServer } from "stile-lock/testing";

export { connect, StaleTokenError, startRealServer, startTestServer };

export const take = (locks: Client): Promise<Lock> => locks.acquire("door");

export const takeAll = (locks: Client): Promise<LockSet> => locks.acquireAll(["gate", "hatch"]);

export const close = (what: RealServer | TestServer): Promise<void> => what.close();

export const isOfCommonJs = (error: unknown): boolean => error instanceof NotGrantedError || error instanceof StaleTokenError;
