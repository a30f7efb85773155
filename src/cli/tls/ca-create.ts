/**
 * `hanse tls ca create`: creates a CA certificate and key in the working directory.
 */
import { createCertificateAuthority, DEFAULT_CA_VALIDITY_DAYS } from '#codec'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { rejectExistingFiles, writeCertificateAndKey } from '../pem-files.ts'

const DOMAIN_DEFAULT = 'consul'

export const command: Command = {
  name: 'tls ca create',
  help: `Creates a CA in the working directory: the certificate <domain>-agent-ca.pem and the key <domain>-agent-ca-key.pem.
All datacenters of a federation need certificates from the same CA. Anyone who has the CA key can join as a server.`,
  flags: {
    days: { kind: 'number', value: 'days', help: `Validity period in days (default: ${DEFAULT_CA_VALIDITY_DAYS})` },
    domain: { kind: 'string', value: 'domain', help: `DNS domain of the datacenters (default: ${DOMAIN_DEFAULT})` },
    'common-name': { kind: 'string', value: 'name', help: 'Common name of the CA' },
    'cluster-id': {
      kind: 'string',
      value: 'id',
      help: 'Cluster ID, added to the certificate as the URI SAN spiffe://<id>.consul',
    },
    'name-constraint': {
      kind: 'bool',
      help: 'Add an X.509 name constraint that permits only the domain and localhost',
    },
    'additional-name-constraint': {
      kind: 'list',
      value: 'domain',
      help: 'With -name-constraint: an additional permitted domain; repeatable',
    },
  },
  async run({ flags, print }) {
    const domain = flags.string('domain') ?? DOMAIN_DEFAULT
    validateNameFlag('domain', domain)
    const more = flags.list('additional-name-constraint')
    if (more.length > 0 && !flags.bool('name-constraint')) {
      throw cliError('ARGUMENTS', {
        message: 'Cannot create the CA: -additional-name-constraint requires -name-constraint',
      })
    }
    const paths = { cert: `${domain}-agent-ca.pem`, key: `${domain}-agent-ca-key.pem` }
    rejectExistingFiles(paths)
    const pair = createCertificateAuthority({
      domain,
      days: flags.number('days') ?? DEFAULT_CA_VALIDITY_DAYS,
      nameConstraint: flags.bool('name-constraint'),
      additionalNameConstraints: more,
      ...(flags.has('common-name') ? { commonName: flags.string('common-name') } : {}),
      ...(flags.has('cluster-id') ? { clusterId: flags.string('cluster-id') } : {}),
    })
    writeCertificateAndKey(paths, pair)
    print(`==> Saved ${paths.cert}`)
    print(`==> Saved ${paths.key}`)
    return 0
  },
}

/** Validates a flag value that is used in file names and DNS names. @throws FLAG_VALUE */
export function validateNameFlag(flag: string, value: string): void {
  if (/^[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?$/.test(value)) return
  throw cliError('FLAG_VALUE', { flag, value, wanted: 'a name of letters, digits, dots, - and _' })
}
