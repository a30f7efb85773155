/**
 * Switch for tests that have a short default form and a long form (`HANSE_LONG=1`).
 */
import { env } from 'node:process'

export const LONG = env['HANSE_LONG'] === '1'

/** Picks the iteration count for the short or long form. */
export function rounds(short: number, long: number): number {
  return LONG ? long : short
}
