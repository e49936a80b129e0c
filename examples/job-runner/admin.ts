// The administrator's command. Only its first run needs JOIN_TOKEN.

import { commands, USAGE } from './admin-commands.ts'
import { runCommandLine } from './command-line.ts'

await runCommandLine(commands, USAGE)
