/**
 * Builds the ranges from which the agent assigns ports to sidecars and exposed checks.
 */

import { type AssignedPortRanges, DEFAULT_PORT_RANGES, type PortRange } from '../services/port-ranges.ts'
import { type ConfigProblems, configError } from './errors.ts'
import type { ConfigTreeReader } from './read.ts'

const MAX_PORT = 65_535

export function buildPortRanges(
  reader: ConfigTreeReader,
  problems: ConfigProblems,
  warnings: string[],
): AssignedPortRanges {
  const range = (name: keyof AssignedPortRanges): PortRange => {
    const [min, max] = [`ports.${name}_min_port`, `ports.${name}_max_port`]
    const key = reader.has(min) ? min : max
    if (!reader.has(key)) return DEFAULT_PORT_RANGES[name]
    const place = reader.place(key)
    const [first, last] = [reader.number(min), reader.number(max)]
    if (first >= 0 && last <= MAX_PORT && (first <= last || last === 0)) return { first, last }
    const problem = `${first} to ${last} is not a range of ports; set "${min}" and "${max}"`
    // Few servers assign ports, so a range that they cannot use must not keep them from starting.
    if (reader.bool('server')) warnings.push(`"${key}" at ${place} is ignored: ${problem}`)
    else problems.add(configError('CONFIG_INVALID_VALUE', { key, place, problem }))
    return DEFAULT_PORT_RANGES[name]
  }
  return { sidecar: range('sidecar'), expose: range('expose') }
}
