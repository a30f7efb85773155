/**
 * The egress options of the servers' generation of defaults, which a client agent learns from them.
 */
import type { EgressDefaults } from '#mesh'
import type { Endpoints } from '../endpoints-interface.ts'

/** Returns the options that apply in the agent's own datacenter. */
export const egressDefaultsOf = ({ responses }: Pick<Endpoints, 'responses'>): EgressDefaults => ({
  resolvesDestinations: responses.ResolvesDestinations,
  verifiesOriginatedTls: responses.VerifiesOriginatedTLS,
})
