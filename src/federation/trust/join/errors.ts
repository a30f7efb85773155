/**
 * Errors of invitations, and of the CA and certificates that servers use between datacenters.
 *
 * The message of an error that the primary sends to a joining datacenter includes the remedy, because RPC drops hints.
 */
import { errorTable } from '#base'
import { stalledHandshakeHint } from '#net'

const inviteAgain = (datacenter: string) => `run in the primary: hanse federation invite -dc ${datacenter}`

export const joinError = errorTable({
  INVITATION_INVALID: {
    status: 400,
    message: ({ source, reason }: { source: string; reason: string }) =>
      `Cannot read invitation "${source}": ${reason}`,
    hint: () => 'copy the whole line that `hanse federation invite` prints',
  },
  INVITATION_EXPIRED: {
    status: 400,
    message: ({ datacenter, expiredAt }: { datacenter: string; expiredAt: string }) =>
      `Cannot join the federation: the invitation for datacenter "${datacenter}" expired at ${expiredAt}`,
    hint: ({ datacenter }: { datacenter: string }) => inviteAgain(datacenter),
  },
  INVITATION_FOR_OTHER: {
    status: 400,
    message: ({ invited, datacenter }: { invited: string; datacenter: string }) =>
      `Cannot join the federation: the invitation is for datacenter "${invited}", not for "${datacenter}"`,
    hint: ({ datacenter }: { datacenter: string }) => inviteAgain(datacenter),
  },
  INVITATION_REFUSED: {
    status: 400,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot join the federation: the primary refuses the invitation for datacenter "${datacenter}", because ${reason}`,
    hint: ({ datacenter }: { datacenter: string }) => inviteAgain(datacenter),
  },
  INVITATION_PIN_MISMATCH: {
    status: 502,
    message: ({ address, primary }: { address: string; primary: string }) =>
      `Cannot join the federation: the server behind gateway ${address} could not prove that it belongs to primary "${primary}". The server must present a valid certificate for that datacenter, issued by the CA pinned in the invitation`,
    hint: () =>
      'the secret in the invitation was not disclosed to that server. If the server CA was rotated, create a new invitation',
  },
  JOIN_UNREACHABLE: {
    status: 502,
    message: ({ primary, reason }: { primary: string; reason: string }) =>
      `Cannot join the federation: no mesh gateway or server of primary "${primary}" responds: ${reason}`,
    hint: ({ reason }: { primary: string; reason: string }) =>
      stalledHandshakeHint(reason) ??
      "check that this datacenter's servers can connect to the WAN address of the primary's mesh gateways or, without gateways, of its servers",
  },
  JOIN_CA_STALLED: {
    status: 503,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot move datacenter "${datacenter}" to the CA of the federation: ${reason}`,
    hint: () =>
      'calls inside the datacenter continue under its earlier CA; see `hanse federation status` in the primary',
  },
  JOIN_NOT_POSSIBLE: {
    status: 400,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot join the federation: datacenter "${datacenter}" ${reason}`,
    hint: () => 'the invitation has not been used, so you can fix the problem and retry with the same invitation',
  },
  INVITE_NOT_POSSIBLE: {
    status: 400,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot invite datacenter "${datacenter}": ${reason}`,
    hint: () => 'to see the members and their state, run: hanse federation members',
  },
  GRANT_NOT_POSSIBLE: {
    status: 400,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot change the permissions of datacenter "${datacenter}": ${reason}`,
    hint: () => 'to see the members and how they joined, run: hanse federation members',
  },
  SERVER_CERTIFICATE_REFUSED: {
    status: 400,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot issue a server certificate for datacenter "${datacenter}": ${reason}`,
    hint: () => 'run in the primary: hanse federation status',
  },
  SERVER_CERTIFICATE_OVERDUE: {
    status: 500,
    message: ({ datacenter, notAfter }: { datacenter: string; notAfter: string }) =>
      `Cannot renew the server certificate of datacenter "${datacenter}", which is valid until ${notAfter}: the primary is unreachable or rejects the request`,
    hint: ({ datacenter }: { datacenter: string }) =>
      `restore the connection to the primary; if the certificate has expired, ${inviteAgain(datacenter)}`,
  },
  SERVER_CA_UNUSABLE: {
    status: 400,
    message: ({ source, reason }: { source: string; reason: string }) =>
      `Cannot use "${source}" as the server CA: ${reason}`,
    hint: () => 'fix the CA files configured in federation.server_ca; until then, the current CA stays in use',
  },
  SERVER_CA_PENDING: {
    status: 500,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot activate the new server CA yet: datacenter "${datacenter}" is not ready, because ${reason}`,
    hint: () => 'bring that datacenter back, upgrade it, or evict it; until then, the current CA stays in use',
  },
  SERVER_CA_NOT_EXPORTED: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot export the server CA: ${reason}`,
    hint: () => 'to add a datacenter without sharing the CA, run: hanse federation invite',
  },
})
