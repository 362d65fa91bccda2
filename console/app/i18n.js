// The reader's language. All words are in `words/`, one file a language.
import { signal } from '@preact/signals'
import en from '../words/en.js'

/** @typedef {keyof typeof en} Word */

const KEY = 'raftsman.language'
export const LANGUAGES = { en: 'English', 'zh-CN': '简体中文' }

/** `said` is what the API says in English, in the reader's language. @type {import('@preact/signals').Signal<{language: keyof typeof LANGUAGES, words: Record<Word, string>, said: Record<string, string>}>} */
const chosen = signal({ language: 'en', words: en, said: {} })

/** @param {string} language */
export async function speak(language, keep = true) {
  if (keep) localStorage.setItem(KEY, language)
  const chinese = language.startsWith('zh')
  const [words, said] = chinese ? (await Promise.all([import('../words/zh.js'), import('../words/zh-said.js')])).map((file) => file.default) : [en, {}]
  chosen.value = { language: chinese ? 'zh-CN' : 'en', words: /** @type {Record<Word, string>} */ (words), said }
  document.documentElement.lang = chosen.value.language
}

export const speakAsReader = () => speak(localStorage.getItem(KEY) ?? navigator.language, false)
export const language = () => chosen.value.language

/** @param {Word} word @param {Record<string, unknown>} [values] for what stands in braces */
export function t(word, values = {}) {
  return filled(chosen.value.words[word] ?? word, values)
}

/** @param {string} text @param {Record<string, unknown>} values */
const filled = (text, values) => text.replace(/\{(\w+)\}/g, (_, name) => String(values[name] ?? ''))

/** A sentence of the API in the reader's language, if it is known there. @param {string} name such as `alarm.dead_run` @param {string} english @param {Record<string, unknown>} [values] */
export function said(name, english, values = {}) {
  const text = chosen.value.said[name]
  return text ? filled(text, values) : english
}

/** Why a call was refused: what that means, and what the API says exactly. @param {{reason?: string, message: string}} error */
export function refusal({ reason, message }) {
  const meaning = said(`error.${reason}`, '')
  return meaning ? `${meaning}（${message}）` : message
}

/** The word for a word of the API, such as `state.READY`; what is newer than this page is shown as it is. @param {string} of @param {string | undefined} word */
export function term(of, word) {
  const known = /** @type {Record<string, string>} */ (chosen.value.words)
  return word ? (known[`${of}.${word}`] ?? word.toLowerCase().replaceAll('_', ' ')) : ''
}
