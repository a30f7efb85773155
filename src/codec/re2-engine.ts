/**
 * The re2js package as a file of its own in the release, so that a process loads it with its first regular expression
 * (re2-parse.ts) and not at its start.
 */
export { RE2JS, RE2JSSyntaxException, RE2Set } from 're2js'
