"""The results that reach up to the engines and the plots."""
