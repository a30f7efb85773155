/**
 * The setting `defaults`, a shorthand for the four switches: TLS, ACLs, gossip encryption and namespaces. A switch
 * that is omitted is off, as in Consul, unless the shorthand turns it on. The setting has no other effect.
 */
import { defaultsError } from './shorthand-errors.ts'

/** The value that the manual shows. */
export const SHORTHAND = '0.6'
const ON = ['0.3', '0.4', '0.5', SHORTHAND]
const OFF = ['', '0.2']

/**
 * Whether the omitted switches are on.
 *
 * @throws DEFAULTS_UNKNOWN
 */
export function isShorthandOn(value = ''): boolean {
  if (!ON.includes(value) && !OFF.includes(value))
    throw defaultsError('DEFAULTS_UNKNOWN', { value, shorthand: SHORTHAND })
  return ON.includes(value)
}

/**
 * Checks the `-defaults` flag of a command that creates an installation. Such a command writes the switches itself.
 *
 * @param remedy - how to turn a switch off with this command
 * @throws DEFAULTS_UNKNOWN, DEFAULTS_UNPROTECTED
 */
export function rejectShorthandOff(value: string | undefined, remedy: string): void {
  if (value && !isShorthandOn(value)) throw defaultsError('DEFAULTS_UNPROTECTED', { value, remedy })
}
