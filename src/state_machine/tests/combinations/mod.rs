//! Generated tests of the rules that hold in every combination of features.
mod access;
mod shapes;
