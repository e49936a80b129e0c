// The thread of `tools/fuzz/fuzz.mjs`, with the targets of both sides.

import { runTargets } from '../../../test/fuzz/run-targets.ts'
import { SDK_TARGETS } from '../../../test/fuzz/sdk-targets.ts'
import { recordTargets } from './targets/records.ts'
import { rowTargets } from './targets/rows.ts'
import { sharedLogTargets } from './targets/shared-log.ts'
import { templateTargets } from './targets/templates.ts'
import { wireTargets } from './targets/wire.ts'

await runTargets({
  ...SDK_TARGETS,
  ...wireTargets,
  ...sharedLogTargets,
  ...recordTargets,
  ...rowTargets,
  ...templateTargets,
})
