/**
 * The generations of defaults that 0.6.0 had, and what each changed on machines and in Kubernetes alike.
 */

export const GENERATIONS = ['0.2', '0.3', '0.4', '0.5', '0.6'] as const
export type Generation = (typeof GENERATIONS)[number]

/** A change that can deny calls, with the first generation that had it. */
export type DenyingChange = readonly [since: Generation, change: string]

export const MESH_CHANGES: readonly DenyingChange[] = [
  [
    '0.3',
    'callers in the mesh need an intention for permissive services too, and DialedDirectly also applies between the instances of one service',
  ],
  ['0.3', 'a pod without ports, Services or config entries is no upstream of other pods'],
  [
    '0.4',
    'callers no longer arrive from 127.0.0.1, so applications that trust loopback ask them to authenticate (local_source_address, or the pod annotation consul.hashicorp.com/sidecar-proxy-loopback-source)',
  ],
  [
    '0.5',
    "connections without TLS to a TCP Destination's host name go through the terminating gateway, and need an intention",
  ],
  [
    '0.5',
    'terminating gateways verify the host of a service that has a CA file without SNI, and use TLS for one that has only SNI',
  ],
  ['0.5', 'HTTP/2 bodies over 4 MiB, instead of 16, are not retried, and fail with Lua or Lambda'],
  [
    '0.6',
    'a call to a virtual IP that no intention allows fails at once; so does one to an address outside the mesh in the allocated part of 240.0.0.0/12',
  ],
  [
    '0.6',
    'an http-route rule with a URLRewrite matches and replaces whole path segments: the prefix /v1 no longer takes /v1beta',
  ],
  [
    '0.6',
    'most HTTP/2 stream windows fall from 4 MiB to 1 or less, Envoy resets streams from 60% of its memory limit, and gateways refuse requests from 70%',
  ],
]
