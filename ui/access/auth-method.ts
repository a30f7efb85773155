/**
 * Types and helpers for the auth method pages, with an example configuration for each type.
 */

/** An auth method. Unknown fields are preserved on save. */
export interface AuthMethod {
  readonly Name: string
  readonly Type: string
  readonly DisplayName?: string
  readonly Description?: string
  /** "global" if the auth method's tokens are valid in all datacenters; otherwise the tokens are local. */
  readonly TokenLocality?: string
  readonly MaxTokenTTL?: string
  readonly Config?: Readonly<Record<string, unknown>> | null
  readonly CreateIndex?: number
  readonly ModifyIndex?: number
}

interface AuthMethodType {
  readonly about: string
  readonly config: Readonly<Record<string, unknown>>
}

export const AUTH_METHOD_TYPES: Readonly<Record<string, AuthMethodType>> = {
  jwt: {
    about: 'Users and applications log in with a JSON Web Token from an issuer that you trust, such as your CI system.',
    config: {
      JWKSURL: 'https://ci.example.com/keys',
      BoundIssuer: 'https://ci.example.com',
      BoundAudiences: ['hanse'],
      ClaimMappings: { team: 'team' },
    },
  },
  oidc: {
    about: 'People log in through their browser with your OpenID Connect provider.',
    config: {
      OIDCDiscoveryURL: 'https://login.example.com',
      OIDCClientID: 'hanse',
      OIDCClientSecret: 'The client secret from your provider',
      OIDCScopes: ['email', 'profile', 'groups'],
      AllowedRedirectURIs: ['https://hanse.example.com/ui/oidc/callback', 'http://localhost:8550/oidc/callback'],
      ListClaimMappings: { groups: 'groups' },
    },
  },
  kubernetes: {
    about: 'Pods log in with their service account token, which is verified by the API server of their cluster.',
    config: {
      Host: 'https://10.0.0.1:6443',
      CACert: 'The API server’s CA certificate, as PEM',
      ServiceAccountJWT: 'The token of a service account that can create TokenReviews',
    },
  },
}

/** The identity attributes available to a method's binding rules, for selectors and bind name interpolation. */
export function bindingRuleVariables({ Type, Config }: Pick<AuthMethod, 'Type' | 'Config'>): readonly string[] {
  if (Type === 'kubernetes') return ['serviceaccount.namespace', 'serviceaccount.name', 'serviceaccount.uid']
  return Object.values(Config?.['ClaimMappings'] ?? {}).map((name) => `value.${name}`)
}

/** Shortens a Go duration: "24h0m0s" becomes "24h". */
export function shortDuration(duration: string): string {
  return duration === '0s' ? '' : duration.replace(/(?<=[hm])0s$/, '').replace(/(?<=h)0m$/, '')
}
