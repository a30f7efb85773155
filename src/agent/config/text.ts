/**
 * Parsed configuration files as plain values.
 */
import type { parseHcl, parseJson } from '#codec'

/** Any value parsed from JSON or HCL. */
export type ParsedConfigValue = ReturnType<typeof parseJson>
/** An object parsed from JSON or HCL. */
export type ParsedConfigObject = ReturnType<typeof parseHcl>
