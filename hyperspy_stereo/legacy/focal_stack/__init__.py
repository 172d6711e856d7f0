"""The 3D U-Net of the weights "light-field-1" and "light-field-2", and the rules that it needs."""
