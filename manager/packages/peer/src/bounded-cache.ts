// This is the only import of `lru-cache` in the package.
export { LRUCache } from 'lru-cache'
