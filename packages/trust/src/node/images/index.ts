export { imageSignatures } from './image-signatures.ts'
export { type ImageSearch, resolveImage } from './resolve-image.ts'
