export { type Client, connect } from "./client.js";
export * from "./errors.js";
export { keyOf } from "./keys.js";
export type { Lock } from "./lock.js";
export type { AcquireOptions, ConnectOptions, LeadOptions, LeaseOptions, OnceOptions, TryOptions } from "./options.js";
