export { resetsApart } from '@leastwise/base/node'
