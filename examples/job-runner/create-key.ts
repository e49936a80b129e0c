import { writeFile } from 'node:fs/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'

// Only you can read the file, and 'wx' never overwrites a key.
await writeFile('unlock.key', generateUnlockKey(), { mode: 0o600, flag: 'wx' })
