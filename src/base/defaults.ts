/**
 * Versioned defaults: resolves the generation of defaults and the naming mode into named options. No other file
 * compares a generation or a naming mode.
 */
import { errorTable } from './errors.ts'

/** The generations of defaults, oldest first. The oldest applies if none is set. */
export const DEFAULTS_GENERATIONS = ['0.2', '0.3'] as const
type Generation = (typeof DEFAULTS_GENERATIONS)[number]

export const defaultsError = errorTable({
  DEFAULTS_UNKNOWN: {
    status: 400,
    message: ({ generation }: { generation: string }) =>
      `Unknown generation of defaults "${generation}": this version supports ${DEFAULTS_GENERATIONS.join(' and ')}`,
  },
})

/**
 * Returns the options of a generation. An explicit setting overrides its option.
 *
 * @param generation - empty or undefined if none is set
 * @throws DEFAULTS_UNKNOWN
 */
export function resolveDefaults(generation = '') {
  const position = generation === '' ? 0 : DEFAULTS_GENERATIONS.findIndex((each) => each === generation)
  if (position < 0) throw defaultsError('DEFAULTS_UNKNOWN', { generation })
  const since = (first: Generation) => position >= DEFAULTS_GENERATIONS.indexOf(first)
  return {
    /** Servers use TLS and verify each other's certificates. */
    tls: since('0.3'),
    /** ACLs are enabled, and deny by default. */
    acls: since('0.3'),
    gossipEncryption: since('0.3'),
    /** Service names include their Kubernetes namespace. */
    qualifiedNames: since('0.3'),
    /** The chart installs the sidecar injector. */
    injection: since('0.3'),
    /** `hanse k8s federate` joins secondaries by invitation instead of sharing the federation secret. */
    invitations: since('0.3'),
  } as const
}
export type Defaults = ReturnType<typeof resolveDefaults>
