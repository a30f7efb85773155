/**
 * The request headers in which proxies tell an application who is calling. A caller must not be able to write them.
 */

/** The caller's certificate. The destination's proxy writes it. */
export const XFCC_HEADER = 'x-forwarded-client-cert'
/** The address of a client outside the mesh. An ingress or API gateway writes it. */
export const CLIENT_ADDRESS_HEADER = 'x-envoy-external-address'

const spellingsOf = (name: string): string[] =>
  name
    .split('-')
    .reduce<string[]>(
      (starts, word) => (starts[0] ? starts.flatMap((start) => [`${start}-${word}`, `${start}_${word}`]) : [word]),
      [],
    )

/** Both headers with underscores, which CGI and WSGI applications cannot distinguish from dashes. No proxy writes these. */
export const IDENTITY_LOOKALIKES: readonly string[] = [XFCC_HEADER, CLIENT_ADDRESS_HEADER]
  .flatMap(spellingsOf)
  .filter((name) => name.includes('_'))

/** Every spelling of both headers. */
export const IDENTITY_HEADERS: readonly string[] = [XFCC_HEADER, CLIENT_ADDRESS_HEADER, ...IDENTITY_LOOKALIKES]
