"""The compiled inner loops of the model, which keep their values in vector registers."""
