/**
 * Errors for JSON bodies, worded as in Go because Consul's clients print them.
 */
import { errorTable } from '#base'

export const goJsonError = errorTable({
  /** `problem` is Go's message. Callers add their own prefix (`Request decode failed: …`). */
  JSON_DECODE: { status: 400, message: (facts: { problem: string }) => facts.problem },
  JSON_ENCODE: { status: 500, message: (facts: { value: string }) => `json: unsupported value: ${facts.value}` },
})
