/**
 * Extracts an identity provider's explanation from an error response. It reads only the fields that are meant for people,
 * because the others may contain tokens.
 *
 * Source: RFC 6749 §5.2; RFC 6750 §3; the error formats of Kubernetes, Microsoft Graph and Okta.
 */
import { redactSecrets } from '#base'
import type { IdentityProviderResponse } from './http-transport.ts'

const FIELDS = [
  ['error'],
  ['error', 'code'],
  ['error_description'],
  ['error', 'message'],
  ['errorSummary'],
  ['message'],
]
const CHALLENGE_PARAMETER = /\berror(?:_description)?="([^"]*)"/g

function textsIn(body: string): readonly string[] {
  try {
    const document = JSON.parse(body)
    const values = FIELDS.map((path) => path.reduce((value, key) => value?.[key], document))
    return values.filter((value) => typeof value === 'string')
  } catch {
    return []
  }
}

/**
 * Returns the status with the explanation, as one short line.
 * @param secrets - the credentials of the request, which the provider may quote
 */
export function describeProviderFailure(
  { status, body, challenge = '' }: IdentityProviderResponse,
  secrets: readonly string[] = [],
): string {
  const inChallenge = [...challenge.matchAll(CHALLENGE_PARAMETER)].map(([, text = '']) => text)
  const texts = [...new Set([...textsIn(body), ...inChallenge])].filter(Boolean)
  const reason = redactSecrets(texts.join(': '), secrets)
    .replaceAll(/[\p{C}\s]+/gu, ' ')
    .trim()
  return `status ${status}${reason && ` (${reason})`}`
}
