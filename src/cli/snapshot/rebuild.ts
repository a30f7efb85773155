/**
 * `hanse snapshot rebuild`: turns a backup into the configuration and data directories of a server on an empty machine.
 */
import { resolve } from 'node:path'
import { escapeControlCharacters, systemClock } from '#base'
import { checkArchive, isHanseSnapshot, LATER_BLOCKS_WARNING } from '#snapshot'
import type { Command, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { writeVerifiedSnapshot } from './file.ts'
import { findBackup } from './find-backup.ts'
import { verifyPendingImport } from './pending-import.ts'

/** The flags of `hanse agent` that override the backup's settings. */
const SETTING_FLAGS = {
  'data-dir': { kind: 'string', value: 'directory', help: "Data directory (default: the backup's)" },
  bind: {
    kind: 'string',
    value: 'address',
    help: "This machine's address, which replaces the old one in all listeners",
  },
  node: { kind: 'string', value: 'name', help: "This server's node name" },
  'retry-join': { kind: 'list', value: 'address', help: 'Address of another server of the datacenter; repeatable' },
  hcl: { kind: 'list', value: 'text', help: 'Any other settings, in HCL; repeatable' },
} as const satisfies FlagSpecs

function targetOf(flags: Flags) {
  const [directory, dataDir] = [flags.string('config-dir'), flags.string('data-dir')]
  const args = Object.keys(SETTING_FLAGS).flatMap((name) =>
    flags.list(name).map((value) => `-${name}=${name === 'data-dir' ? resolve(value) : value}`),
  )
  if (!flags.bool('data-only') && directory) return { directory: resolve(directory), args }
  if (flags.bool('data-only') && dataDir && !directory && args.length === 1) return { dataDir: resolve(dataDir) }
  throw cliError('ARGUMENTS', {
    message: 'Specify either -config-dir, or -data-only with no other flag than -data-dir',
  })
}

export const command: Command = {
  name: 'snapshot rebuild',
  usage: '[KEY-FILE] BACKUP',
  help: [
    "Writes a server's configuration, certificates, gossip keys and data from a scheduled backup. Run it on each empty",
    'machine of the datacenter, and then start the servers. It needs no token, and never overwrites data.',
    'BACKUP is a file, or a directory or s3://BUCKET/PREFIX for the newest backup there. Without KEY-FILE, it is a decrypted',
    "backup or a snapshot. Configuration files that are already in -config-dir override the backup's settings.",
    'With -data-only, it also accepts a snapshot of Consul, which the server imports at its first start.',
  ].join('\n'),
  args: [1, 2],
  flags: {
    'config-dir': { kind: 'string', value: 'directory', help: 'Configuration directory to write' },
    'data-only': { kind: 'bool', help: 'Write only -data-dir, for a server that gets its configuration elsewhere' },
    ...SETTING_FLAGS,
  },
  async run(context) {
    const target = targetOf(context.flags)
    const read = await findBackup(context)
    const { prepareImport, rebuildServer } = await (await import('#agent')).loadRebuild()
    const saveArchive = (path: string) => writeVerifiedSnapshot(path, read())
    const print = (line: string) => context.print(escapeControlCharacters(line))
    if (target.dataDir !== undefined && context.args.length === 1 && !isHanseSnapshot(await checkArchive(read()))) {
      const { summary } = await verifyPendingImport(read())
      await prepareImport(target.dataDir, saveArchive)
      print(`Wrote Consul's snapshot of datacenter "${summary.datacenter}" to ${target.dataDir}`)
      return 0
    }
    const { meta, dataDir, server } = await rebuildServer({ archive: read(), saveArchive, target, clock: systemClock })
    print(`Wrote the data of datacenter "${meta.Datacenter}" to ${dataDir}`)
    context.warn(`==> WARNING: ${LATER_BLOCKS_WARNING}`)
    if (server === undefined) return 0
    print(`Wrote the configuration of server "${server.nodeName}" at ${server.address} to ${target.directory}`)
    if (server.programs.length > 0)
      context.warn(`==> WARNING: These settings from the backup can run programs: ${server.programs.join(', ')}`)
    if (server.sharesStore) print('Run this command on every server of the datacenter before you start any of them.')
    print(`Check the configuration, start the server and the mesh gateways, and then run: hanse federation status`)
    return 0
  },
}
