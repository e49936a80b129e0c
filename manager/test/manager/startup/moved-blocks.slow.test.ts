import { openManager, restoreManager } from 'leastwise'
import { memoryStore } from 'leastwise/stores'
import { expect, it } from 'vitest'
import { newKey } from '../../../../test/blocks/storage/state/support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { collectWarnings } from '../../../../test/support/warnings.ts'

it("a manager's directory says that it has moved already, and warns when it fills a second database", async () => {
  const [manager, store] = [{ directory: tempDir(), unlockKey: newKey('A') }, memoryStore()]
  await (await openManager({ ...manager, listen: '127.0.0.1:0' })).close()
  const warnings = collectWarnings('')
  await restoreManager({ ...manager, store })
  const repeated = restoreManager({ ...manager, store })
  await expect(repeated).rejects.toThrowCode('CLUSTER_EXISTS')
  await expect(repeated).rejects.toThrow('this directory has moved already')
  expect(warnings().join()).not.toContain('moved')
  await restoreManager({ ...manager, store: memoryStore() })
  expect(warnings().join()).toMatch(/was moved before.*repeat its evictions/)
})
