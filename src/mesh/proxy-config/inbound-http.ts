/**
 * The HTTP settings of the `mesh` config entry, which apply to the inbound listeners of sidecars and of ingress, API
 * and terminating gateways.
 */
import { type Mesh, RequestNormalization } from '#codec'
import type { PublicListener } from './types.ts'

/** Settings for sanitizing the `x-forwarded-client-cert` (XFCC) header and for request normalization. */
export type InboundHttp = Pick<PublicListener, 'HidesCaller' | 'Normalization'>

export const inboundHttpSettings = (mesh: Mesh | undefined): InboundHttp => ({
  HidesCaller: mesh?.HTTP?.SanitizeXForwardedClientCert ?? false,
  Normalization: mesh?.HTTP?.Incoming?.RequestNormalization ?? RequestNormalization.of(),
})
