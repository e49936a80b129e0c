// Work counts as signed only after two operators have signed it, each with a key in their own directory.
import assert from 'node:assert/strict'
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { passphraseWrapper } from 'leastwise/raftlog/node'
import { createPublisher, openPublisher } from 'leastwise/trust/node'

/** Stands for your way to exchange files, such as a Git repository. */
function send(from, to) {
  rmSync(`${to}/draft`, { recursive: true, force: true })
  for (const folder of ['public', 'draft']) cpSync(`${from}/${folder}`, `${to}/${folder}`, { recursive: true })
}

process.chdir(process.argv[2] ?? 'data')
const first = await createPublisher({ directory: 'first', wrapper: passphraseWrapper('the first passphrase') })
const root = readFileSync('first/public/root.json')
const second = await openPublisher({ directory: 'second', wrapper: passphraseWrapper('the second passphrase'), root })

/** The second operator reviews and signs the draft. The first one then publishes it. */
async function approve() {
  send('first', 'second')
  const { draft } = await second.status() // draft.roles lists the changes
  await second.countersign(draft.id)
  send('second', 'first')
  assert.equal(await first.countersign(draft.id), null) // null: it is published
}

await first.rotate('targets', { keys: [await first.createKey(), await second.createKey()], threshold: 2 })
await approve()

await first.sign({ greet: { command: ['/bin/echo', 'hello'] } })
assert.equal((await first.list()).length, 0) // one signature is not enough
await approve()
assert.equal((await first.list()).length, 1)
