/**
 * The dashboard: one HTML document that needs nothing from outside. scripts/page.js makes this module of the
 * files in page/, so that it also works in a user's bundle, where no file lies beside the code.
 */

export declare const PAGE: string
