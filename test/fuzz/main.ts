// The thread of `tools/fuzz/fuzz.mjs` in a copy without the manager.
import { runTargets } from './run-targets.ts'
import { SDK_TARGETS } from './sdk-targets.ts'

await runTargets(SDK_TARGETS)
