/**
 * The module for NestJS. Start with {@link RaftsmanModule} and {@link Handle}.
 *
 * @module raftsman/nestjs
 */
export { Handle, HandleFailure, HandleFallback, type HandlerDecorator, Schedule } from "./decorators.js";
export { type HealthResult, RaftsmanHealthIndicator } from "./health.js";
export { RAFTSMAN_TRANSPORT, type RaftsmanAsyncOptions, RaftsmanModule } from "./module.js";
export type { RaftsmanOptions } from "./options.js";
export { RaftsmanWorkers } from "./workers.js";
