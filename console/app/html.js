// HTML templates in plain JavaScript (htm). A value in `${}` is rendered as text or as a component, and is never parsed as markup.
import { h } from 'preact'
import htm from 'htm'
import { PREFIX } from './api.js'

/**
 * Adds the proxy prefix to root-relative links, so that they also work in a new tab.
 * @param {string} type a tag name; components pass through unchanged
 * @param {{href?: string} | null} props @param {Content[]} children
 */
const element = (type, props, ...children) =>
  h(type, type === 'a' && props?.href?.startsWith('/') ? { ...props, href: PREFIX + props.href } : props, ...children)

export const html = htm.bind(element)
