/**
 * The errors of the setting `defaults`.
 */
import { errorTable } from './errors.ts'

export const defaultsError = errorTable({
  DEFAULTS_UNKNOWN: {
    status: 400,
    message: ({ value, shorthand }: { value: string; shorthand: string }) =>
      `Unknown value "${value}" for defaults: use "${shorthand}", which turns on the omitted switches for TLS, ACLs, gossip encryption and namespaces, or set the switches instead`,
  },
  DEFAULTS_UNPROTECTED: {
    status: 400,
    message: ({ value }: { value: string; remedy: string }) =>
      `Cannot create an installation with -defaults ${value}: only the switches for TLS, ACLs, gossip encryption and namespaces turn these off`,
    hint: ({ remedy }: { value: string; remedy: string }) => `omit -defaults, and ${remedy}`,
  },
})
