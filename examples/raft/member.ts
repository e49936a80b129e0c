// A member's process. Its standard output is the audit log.

import { runProgram } from './command-line.ts'
import { DIRECTORY } from './settings.ts'
import { startMember } from './start-member.ts'

function onRemoved(): void {
  console.error(`this member is evicted; delete ${DIRECTORY}`)
  process.exit()
}

await runProgram(async () => {
  const member = await startMember({ onEvent: (event) => console.log(JSON.stringify(event)), onRemoved })
  const signalled = new Promise((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve))
  console.error(`member ${member.raft.nodeId} is ready`)

  await signalled
  await member.stop()
  process.exit()
})
