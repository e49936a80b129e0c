// `opening.ts` loads this file on demand. It lies in the build that shares raftlog with `leastwise/raftlog/node`.
export { openJournal } from '@leastwise/log/journal/journal.ts'
