/**
 * `hanse federation join`: redeems an invitation in a running datacenter, or writes the configuration directory of a
 * new datacenter, whose server redeems the invitation when it starts.
 */
import { resolve } from 'node:path'
import { systemClock } from '#base'
import { FederationJoinReply } from '#codec'
import { joinError, parseInvitation } from '#federation'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { writeFileSet } from '../file-set.ts'
import { readArgumentText } from '../input.ts'
import { CERTIFICATE_FLAGS } from '../tls/cert-create.ts'
import { FILE_WRITE_OUTCOME_LABELS } from './import.ts'
import { generateInvitedDatacenterFiles, MANAGEMENT_TOKEN_FILE } from './invited-files.ts'

const JOIN = { path: '/v1/federation/join', kind: FederationJoinReply } as const
const { domain: _, ...LOCAL_CERTIFICATE_FLAGS } = CERTIFICATE_FLAGS

export const command: Command = {
  name: 'federation join',
  help: `With -config-dir, writes the configuration directory of a new datacenter, to be loaded with \`hanse agent -config-dir\`. The server
joins the federation at startup, so start it before the invitation expires. The directory contains:

- the invitation
- a CA, a server certificate and a gossip key, all used only by this datacenter
- with ACLs, the datacenter's local management token, in ${MANAGEMENT_TOKEN_FILE}
- the settings, with ACLs and gossip encryption as in the primary

If the datacenter has several servers, copy the directory to each server.
Run the command again with -force to renew the certificate; the CA, gossip key and token stay the same.

Without -config-dir, the running datacenter at -http-addr redeems the invitation. Use this to switch a secondary from the
federation secret to its own credentials without downtime, to readmit a former member or former primary, or to add a standalone
datacenter. A readmitted datacenter's config entries and global ACL objects are replaced with the primary's.
With ACLs, use a token of that datacenter with acl:write and operator:write, or the recovery token of its leader.`,
  flags: {
    'invitation-file': {
      kind: 'string',
      value: 'file',
      help: 'File with the output of `hanse federation invite`; - reads standard input (required)',
    },
    'config-dir': { kind: 'string', value: 'directory', help: 'Output directory for a new datacenter' },
    force: { kind: 'bool', help: 'Overwrite existing files' },
    ...LOCAL_CERTIFICATE_FLAGS,
    ...HTTP_CLIENT_FLAGS,
  },
  async run(context) {
    const { flags, print } = context
    if (context.cluster && flags.has('config-dir')) throw cliError('CONTEXT_UNSUPPORTED', { what: '-config-dir' })
    const file = flags.string('invitation-file')
    if (!file) throw cliError('FLAG_VALUE', { flag: 'invitation-file', value: '', wanted: 'a file' })
    // Catch an invitation that was passed instead of a file name. The invitation is secret, and the error from reading
    // the "file" would print it.
    if (file.startsWith('hanse-invite-') && file.length > 255) {
      throw cliError('ARGUMENTS', { message: '-invitation-file takes the name of a file, not the invitation itself' })
    }
    const text = await readArgumentText(file === '-' ? file : `@${file}`, context)
    const invitation = parseInvitation(text, file === '-' ? 'on standard input' : file)
    const directory = flags.string('config-dir')
    if (directory === undefined) {
      return withAgentApi(context, async (agent) => {
        const { Datacenter, Primary } = await agent.write('Error joining the federation', 'PUT', JOIN, {
          Invitation: text,
        })
        print(`Datacenter "${Datacenter}" has joined the federation of primary "${Primary}" by invitation.`)
        return 0
      })
    }
    const { files, isKnown } = generateInvitedDatacenterFiles(invitation, resolve(directory), flags)
    const { datacenter, expiresAtMs } = invitation
    if (!isKnown && expiresAtMs <= systemClock.wallMs()) {
      throw joinError('INVITATION_EXPIRED', { datacenter, expiredAt: new Date(expiresAtMs).toISOString() })
    }
    const outcomes = writeFileSet(files, { replace: flags.bool('force') })
    for (const [index, { path }] of files.entries())
      print(`==> ${FILE_WRITE_OUTCOME_LABELS[outcomes[index] ?? 'saved']} ${path}`)
    return 0
  },
}
