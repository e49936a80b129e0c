// What a worker of the blocks gets from its manager.
import { ok } from 'node:assert'
import { createHold } from '../../../packages/secrets/src/hold/hold.ts'
import { decodeAnswer, encodeAnswer } from '../../../packages/secrets/src/wire/answer.ts'
import { readVector, type Targets } from '../target.ts'

export const secretTargets: Targets = {
  assignments: () => {
    const { answer } = JSON.parse(readVector('secrets/open-secrets.json').toString()) as { answer: string }
    return {
      files: /^secrets\/src\/(wire\/answer|wire\/codecs|assignments\/assignment-set|hold\/(?!task-fingerprint))/,
      seeds: [answer, encodeAnswer('node-1', { tag: null, evictions: 'AA' })],
      inputs: 8000,
      run: (input) => {
        const { set } = decodeAnswer(input, 'node-1')
        ok(
          (JSON.parse(new TextDecoder().decode(input)) as { nodeId: unknown }).nodeId === 'node-1',
          'the answer is for another node',
        )
        using hold = createHold<{ id: string; secretIds: readonly string[]; taskId: string }>()
        for (const { taskId } of set === undefined ? [] : hold.apply(set).updated)
          ok(/^[a-z0-9][\w.-]{0,127}$/i.test(taskId), 'the id of a task is not safe as a file name')
        return true
      },
    }
  },
}
