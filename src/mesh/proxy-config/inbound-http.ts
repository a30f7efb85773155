/**
 * The HTTP settings of the `mesh` config entry, which apply to the inbound listeners of sidecars and of ingress, API
 * and terminating gateways.
 */
import { type MeshConfigEntry, RequestNormalization } from '#codec'
import type { PublicListener } from './types.ts'

/** Settings for sanitizing the `x-forwarded-client-cert` (XFCC) header and for request normalization. */
export type InboundHttpSettings = Pick<PublicListener, 'HidesCaller' | 'Normalization'>

export const inboundHttpSettings = (mesh: MeshConfigEntry | undefined): InboundHttpSettings => ({
  HidesCaller: mesh?.HTTP?.SanitizeXForwardedClientCert ?? false,
  Normalization: mesh?.HTTP?.Incoming?.RequestNormalization ?? RequestNormalization.of(),
})
