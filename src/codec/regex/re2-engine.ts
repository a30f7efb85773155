/**
 * Re-exports re2js so that the build emits it as a separate file. That file is loaded on first use of a regular
 * expression (re2-parse.ts) instead of at startup.
 */
export { RE2JS, RE2JSSyntaxException, RE2Set } from 're2js'
