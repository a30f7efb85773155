/**
 * A federation's options, and rows that together cover each supported pair of their values.
 *
 * A new feature adds a column, a value in each row, and a check in effects.ts. pairs.test.ts names the missing pairs.
 */

/** The first value of each column is the one without the option. */
export const COLUMNS = {
  /** The server CA and the mesh CA. `moved` starts with generated ones, and moves to the company's in the rotation. */
  ca: ['generated', 'company', 'moved'],
  member: ['reachable', 'outbound-only'],
  join: ['secret', 'invitation'],
  /** In each datacenter. Three servers use managed etcd. */
  servers: [1, 3],
  /** With `clients`, services and gateways register with client agents that use `auto_encrypt`. */
  agents: ['none', 'clients'],
  ip: ['IPv4', 'IPv6'],
  /** With `namespaces`, services have qualified names, and intentions use namespace wildcards. */
  names: ['flat', 'namespaces'],
  /** The remaining columns apply to requests from an API gateway in the primary to a service in the member. */
  jwt: [false, true],
  limits: [false, true],
  slowStart: [false, true],
  externalAuth: [false, true],
} as const

export type Row = { readonly [Column in keyof typeof COLUMNS]: (typeof COLUMNS)[Column][number] }

export const UNSUPPORTED: readonly { readonly pair: Partial<Row>; readonly reason: string }[] = [
  {
    pair: { member: 'outbound-only', join: 'secret' },
    reason: 'an outbound-only member joins by invitation: the chart and `hanse k8s federate` reject the secret',
  },
]

/** The row with every option, which is part of every run. */
export const FULLEST_ROW: Row = {
  ca: 'company',
  member: 'outbound-only',
  join: 'invitation',
  servers: 3,
  agents: 'clients',
  ip: 'IPv6',
  names: 'namespaces',
  jwt: true,
  limits: true,
  slowStart: true,
  externalAuth: true,
}

// biome-ignore format: one line for each row
export const OTHER_ROWS: readonly Row[] = [
  { ca: 'moved', member: 'outbound-only', join: 'invitation', servers: 1, agents: 'none', ip: 'IPv4', names: 'namespaces', jwt: false, limits: true, slowStart: true, externalAuth: true },
  { ca: 'generated', member: 'reachable', join: 'invitation', servers: 1, agents: 'none', ip: 'IPv6', names: 'flat', jwt: false, limits: false, slowStart: true, externalAuth: true },
  { ca: 'moved', member: 'reachable', join: 'secret', servers: 3, agents: 'clients', ip: 'IPv6', names: 'flat', jwt: true, limits: false, slowStart: false, externalAuth: false },
  { ca: 'generated', member: 'reachable', join: 'secret', servers: 1, agents: 'clients', ip: 'IPv4', names: 'namespaces', jwt: true, limits: true, slowStart: false, externalAuth: false },
  { ca: 'company', member: 'reachable', join: 'secret', servers: 1, agents: 'none', ip: 'IPv4', names: 'flat', jwt: true, limits: true, slowStart: false, externalAuth: true },
  { ca: 'generated', member: 'outbound-only', join: 'invitation', servers: 3, agents: 'none', ip: 'IPv4', names: 'flat', jwt: false, limits: false, slowStart: false, externalAuth: false },
  { ca: 'company', member: 'reachable', join: 'secret', servers: 1, agents: 'clients', ip: 'IPv4', names: 'namespaces', jwt: false, limits: false, slowStart: true, externalAuth: false },
]

/** Returns the cells of a row, such as `ip=IPv6`. */
export const cellsOf = (row: Partial<Row>): string[] => Object.entries(row).map((cell) => cell.join('='))
