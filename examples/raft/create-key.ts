// Writes a new unlock key to the file in the argument, or to the member's key file.

import { writeFile } from 'node:fs/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { runProgram } from './command-line.ts'
import { UNLOCK_KEY_FILE } from './settings.ts'

await runProgram(async ([file = UNLOCK_KEY_FILE]) => {
  // Only you can read the file, and 'wx' never overwrites a key.
  await writeFile(file, generateUnlockKey(), { mode: 0o600, flag: 'wx', flush: true })
})
