/**
 * watch/: blocking queries that run a handler on each change, for `hanse watch` and for the watches in the agent's
 * configuration.
 */
export { watchError } from './errors.ts'
export { callHttpWatchHandler, DEFAULT_HANDLER_TIMEOUT_MS, type HttpWatchHandlerConfig } from './http-handler.ts'
export { runScriptWatchHandler, type ScriptWatchHandlerConfig } from './script-handler.ts'
export { runWatch, runWatchQueryOnce } from './watch.ts'
export { buildWatchQuery, WATCH_TYPES, type WatchParameters } from './watch-types.ts'
