/**
 * Re-exports re2js as a separate file of the release, so that it is loaded lazily with the first regular expression
 * (re2-parse.ts) instead of at startup.
 */
export { RE2JS, RE2JSSyntaxException, RE2Set } from 're2js'
