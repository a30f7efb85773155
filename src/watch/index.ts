/**
 * watch/: blocking queries that run a handler on each change, for `hanse watch` and for the watches in the agent's
 * configuration.
 */
export { watchError } from './errors.ts'
export { callHttpWatchHandler, DEFAULT_HANDLER_TIMEOUT_MS, type HttpHandler } from './http-handler.ts'
export { runScriptWatchHandler, type ScriptHandler } from './script-handler.ts'
export { queryOnce, runWatch } from './watch.ts'
export { WATCH_TYPES, type WatchParameters, watchQueryOf } from './watch-types.ts'
