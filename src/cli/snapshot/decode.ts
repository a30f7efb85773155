/**
 * `hanse snapshot decode`: prints the records of a snapshot file as JSON lines, without a server.
 *
 * The file is read twice, first to verify it and then to print it. Nothing is therefore printed for a corrupt file,
 * even if the corruption is detected only at the end.
 */
import { errorMessageOf } from '#base'
import { recordTypeOfKey, type SnapshotRecord } from '#snapshot'
import type { Command } from '../command.ts'
import { writeChunk } from '../output.ts'
import { verifyHanseSnapshotFile } from './file.ts'

export const command: Command = {
  name: 'snapshot decode',
  usage: 'FILE',
  help: [
    'Verifies a snapshot file, then prints {"Data": {…}, "Type": "…"} for each record, starting with SnapshotHeader. The types',
    'match `hanse snapshot inspect`. Token secrets, private keys and auth method credentials are redacted. Key/value data is',
    'printed in base64. Indexes are omitted, because a restore assigns new ones. This command does not contact an agent.',
  ].join('\n'),
  args: [1, 1],
  flags: {},
  async run({ args, stdout, signal, warn }) {
    const [path = ''] = args
    const meta = await verifyHanseSnapshotFile(path)
    // Imported lazily, because the state module is server code that other commands do not need.
    const { RecordJsonFormatter } = await import('#state')
    const json = new RecordJsonFormatter()
    let unread = 0
    const dataOf = (record: SnapshotRecord): string => {
      try {
        return json.textOf(record)
      } catch (error) {
        unread++
        return JSON.stringify({ Key: record.key, Bytes: record.value.byteLength, Problem: errorMessageOf(error) })
      }
    }
    const print = async (lines: readonly (readonly [type: string, data: string])[]) => {
      const text = lines.map(([type, data]) => `{"Data":${data},"Type":${JSON.stringify(type)}}\n`).join('')
      // Apply backpressure from a slow reader, so that records do not accumulate in memory.
      await writeChunk(stdout, text, signal)
    }
    await print([['SnapshotHeader', JSON.stringify(meta)]])
    await verifyHanseSnapshotFile(path, (records) =>
      print(records.map((record) => [recordTypeOfKey(record.key), dataOf(record)])),
    )
    if (unread === 0) return 0
    warn(
      `Records that this version of Hanse cannot read: ${unread}. The "Problem" field of each such record gives the reason`,
    )
    return 1
  },
}
