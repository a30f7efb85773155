/**
 * The jwt-provider config entry: an issuer of JSON Web Tokens that intentions can require.
 */
import type { JwtProvider } from '#codec'
import type { EntryKindDefinition } from './kind.ts'

export const jwtProviderKind: EntryKindDefinition<JwtProvider> = {
  about: 'An issuer of JSON Web Tokens that intentions can require.',
  example: {
    Name: 'accounts',
    Issuer: 'https://accounts.example.com',
    JSONWebKeySet: { Remote: { URI: 'https://accounts.example.com/keys', FetchAsynchronously: true } },
  },
  read: 'mesh',
  write: 'mesh',
  resource: { kind: 'JWTProvider' },
  problems: ({ JSONWebKeySet }) => (JSONWebKeySet === null ? ['JSONWebKeySet is required'] : []),
}
