/**
 * `hanse federation prepare-promotion`: creates the key with which a secondary can replace a lost primary.
 */

import { randomBytes } from 'node:crypto'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'

export const command: Command = {
  name: 'federation prepare-promotion',
  help: `Prints a new promotion key, and revokes the previous one. Keep it outside all datacenters. If the primary is lost, pass it to
"hanse federation promote -primary-lost -key-file". The key is not an ACL token, and the servers store only its public part.

Run the command in the primary, with a global token that has acl:write and operator:write.`,
  flags: HTTP_CLIENT_FLAGS,
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const { verifierOfSecret } = await import('#acl')
      const key = `hanse-promotion-key-${randomBytes(32).toString('base64url')}`
      const body = { Key: verifierOfSecret(key) }
      await agent.send('Error preparing the promotion', 'PUT', '/v1/federation/promotion-key', { body })
      context.print(key)
      return 0
    }),
}
