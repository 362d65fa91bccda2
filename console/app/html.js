// Markup in plain JavaScript: what stands in `${}` is text or a component, never markup.
import { h } from 'preact'
import htm from 'htm'
import { PREFIX } from './api.js'

/** A link to a path gets the prefix here, so that it is right in a new tab too. @param {any} type @param {any} props @param {any[]} children */
const element = (type, props, ...children) =>
  h(type, type === 'a' && props?.href?.startsWith('/') ? { ...props, href: PREFIX + props.href } : props, ...children)

export const html = htm.bind(element)
