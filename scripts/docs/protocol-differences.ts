/**
 * Generates docs/reference/protocol-differences.md from the table of the differential suite.
 */
import { DIFFERENCES, type Difference } from '../../test/compat/fidelity/differences.ts'
import { page, type ReferencePage, table } from './reference.ts'

const rows = (wanted: Difference['cause']) =>
  table(
    ['Protocol', 'Difference', 'Reason', 'Remedy'],
    Object.values<Difference>(DIFFERENCES)
      .filter(({ cause }) => cause === wanted)
      .map(({ protocol, difference, reason, remedy }) => [protocol, difference, reason, remedy]),
  )

/** Returns the page. */
export const protocolDifferenceReference = (): ReferencePage => ({
  text: page('Protocol differences', 'protocol-differences.ts', [
    'Clients and applications see the same HTTP, gRPC and TCP with and without the mesh, except for what this page lists. ' +
      'A test suite sends each of its exchanges directly, through two sidecars, across mesh gateways and through an API gateway, and fails for any other difference.',
    "That holds for Envoy with Hanse's bootstrap. " +
      'With tracing or access logs, proxies also add `x-request-id` and `x-envoy-` headers.',
    '## For security',
    rows('security'),
    '## Limits of Envoy',
    rows('envoy'),
    '## Calls that the caller forwards as TCP',
    "A call to a pod's IP reaches the destination's sidecar as the client wrote it. If such a client sends `Connection: close` and then stops reading for a second, " +
      '**that sidecar can cut off the end of a response of several MiB**. Use keep-alive, or dial the Service.',
  ]),
  problems: [],
})
