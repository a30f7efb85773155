/**
 * What servers store and enforce since 0.6.0: blocks, JWT requirements and traffic policies. It builds on everything.ts.
 */
import type { HttpClient } from '#client'

const BLOCKS = '/v1/connect/intentions/blocks'

const ENTRIES = [
  {
    ...{ Kind: 'jwt-provider', Name: 'remote', Issuer: 'https://login.example.com', Audiences: ['shop'] },
    // No proxy runs, so nobody fetches the keys.
    JSONWebKeySet: { Remote: { URI: 'https://login.example.com/keys', CacheDuration: '10m', RequestTimeoutMs: 500 } },
    Locations: [{ Header: { Name: 'Authorization', ValuePrefix: 'Bearer ', Forward: true } }],
  },
  { Kind: 'service-defaults', Name: 'orders', Protocol: 'http' },
  {
    ...{ Kind: 'service-intentions', Name: 'orders', Sources: [{ Name: 'web', Action: 'allow' }] },
    JWT: { Providers: [{ Name: 'remote', VerifyClaims: [{ Path: ['role'], Value: 'buyer' }] }, { Name: 'okta' }] },
  },
  { Kind: 'service-resolver', Name: 'orders', LoadBalancer: { Policy: 'round_robin', SlowStart: { Window: '30s' } } },
]

/** Writes the data. Each block overrides an allow. */
export async function fillEnforcement(client: HttpClient): Promise<void> {
  for (const body of ENTRIES) await client.expect('PUT', '/v1/config', { body })
  for (const query of [
    { source: 'web', destination: 'db', description: 'stolen' },
    { source: 'web', 'source-datacenter': 'dc1', destination: 'orders', local: true },
  ])
    await client.expect('PUT', BLOCKS, { query })
}

/** The API paths that show the data, beyond the lists of config entries. */
export const ENFORCEMENT_PATHS = [
  BLOCKS,
  ...['db', 'orders'].map((name) => `/v1/connect/intentions/check?source=web&destination=${name}`),
]
